//! Durations as text. Each function takes microseconds.

use std::time::Duration;

/// With all digits, in the largest unit up to seconds that fits: `2.5s`, `400ms`, `-15µs`.
pub fn exact(micros: i64) -> String {
    let sign = if micros < 0 { "-" } else { "" };
    format!("{sign}{:?}", Duration::from_micros(micros.unsigned_abs()))
}

/// As a description can state it: [`exact`], but in whole milliseconds and without a sign.
pub fn for_description(micros: i64) -> String {
    exact((micros / 1_000).abs() * 1_000)
}

/// For a measured time, with about three digits: `0.25ms`, `1.23s`, `12.5m`.
pub fn rounded(micros: i64) -> String {
    let (unit, size, decimals) = match micros.unsigned_abs() {
        0..1_000 => ("ms", 1e3, 3),
        1_000..10_000 => ("ms", 1e3, 1),
        10_000..1_000_000 => ("ms", 1e3, 0),
        1_000_000..600_000_000 => ("s", 1e6, 2),
        600_000_000..7_200_000_000 => ("m", 60e6, 1),
        _ => ("h", 3_600e6, 1),
    };
    let scale = 10_f64.powi(decimals);
    format!("{}{unit}", (micros as f64 / size * scale).round() / scale)
}

/// For a diagram, whose times all have one unit: the number of milliseconds, such as `2500.000`.
pub fn millis(micros: i64) -> String {
    let sign = if micros < 0 { "-" } else { "" };
    let micros = micros.unsigned_abs();
    format!("{sign}{}.{:03}", micros / 1_000, micros % 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_format_keeps_the_digits_that_it_promises() {
        for (micros, expected) in [
            (2_500_000, ["2.5s", "2.5s", "2.5s", "2500.000"]),
            (1_234_567, ["1.234567s", "1.234s", "1.23s", "1234.567"]),
            (-400_015, ["-400.015ms", "400ms", "-400ms", "-400.015"]),
            (750_000_000, ["750s", "750s", "12.5m", "750000.000"]),
        ] {
            let formats: [fn(i64) -> String; 4] = [exact, for_description, rounded, millis];
            assert_eq!(formats.map(|format| format(micros)), expected);
        }
    }
}
