//! Numbers with a fraction: how Redis reads, adds and writes them.

use super::errors;
use super::reply::{Reply, Text};
use super::version::{Since, Version};

/// `INCRBYFLOAT` keeps this many decimal places.
const PLACES: u32 = 17;

/// Reads a decimal number or an infinity. A number that is too large is refused, and so is NaN.
pub(super) fn parse_float(text: &[u8]) -> Option<f64> {
    let number: f64 = str::from_utf8(text).ok()?.parse().ok()?;
    let overflows = number.is_infinite() && text.iter().any(u8::is_ascii_digit);
    (!number.is_nan() && !overflows).then_some(number)
}

pub(super) fn float(text: &[u8]) -> Result<f64, Text> {
    parse_float(text).ok_or(errors::NOT_A_FLOAT)
}

/// Writes a number as C does for `%.{precision}g`.
pub(super) fn general(number: f64, precision: usize) -> String {
    if !number.is_finite() {
        return number.to_string().to_ascii_lowercase();
    }
    let trim = |text: &str| match text.split_once('.') {
        Some(_) => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        None => text.to_owned(),
    };
    let scientific = format!("{number:.*e}", precision - 1);
    let (digits, exponent) = scientific.split_once('e').unwrap_or_default();
    let exponent: i32 = exponent.parse().unwrap_or(0);
    match usize::try_from(precision as i32 - 1 - exponent) {
        Ok(places) if exponent >= -4 => trim(&format!("{number:.places$}")),
        Ok(_) | Err(_) => format!("{}e{exponent:+03}", trim(digits)),
    }
}

/// A score of a sorted set. Redis 7.0 writes 17 digits, and later versions only as many as needed.
pub(super) fn score_reply(score: f64, version: Version) -> Reply {
    let is_short = version.has(Since::REDIS_7_2) && (1e-4..1e17).contains(&score.abs());
    Reply::bulk(if is_short { score.to_string() } else { general(score, 17) })
}

/// The sum of two valid numbers, for `INCRBYFLOAT` and `HINCRBYFLOAT`.
///
/// Redis adds with `long double`, so that 0.1 and 0.2 give 0.3. With `f64` they would not, so the sum
/// is computed in decimal unless it is too large for that.
pub(super) fn add(first: &[u8], second: &[u8]) -> Result<String, Text> {
    let exact = fixed_point(first).zip(fixed_point(second)).and_then(|(a, b)| a.checked_add(b));
    let Some(sum) = exact else {
        let sum = float(first)? + float(second)?;
        return if sum.is_finite() { Ok(sum.to_string()) } else { Err(errors::NOT_FINITE) };
    };
    let (sign, one) = (if sum < 0 { "-" } else { "" }, 10_u128.pow(PLACES));
    let (whole, fraction) = (sum.unsigned_abs() / one, sum.unsigned_abs() % one);
    let text = format!("{sign}{whole}.{fraction:0width$}", width = PLACES as usize);
    Ok(text.trim_end_matches('0').trim_end_matches('.').to_owned())
}

/// A number in units of its last decimal place; `None` if it does not fit.
fn fixed_point(text: &[u8]) -> Option<i128> {
    let text = str::from_utf8(text).ok()?;
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let number: i128 = format!("{whole}{fraction}").parse().ok()?;
    let exponent = i64::from(exponent.parse::<i32>().ok()?);
    let shift = exponent + i64::from(PLACES) - fraction.len() as i64;
    let factor = 10_i128.checked_pow(u32::try_from(shift.unsigned_abs()).ok()?)?;
    if shift < 0 { Some(number / factor) } else { number.checked_mul(factor) }
}
