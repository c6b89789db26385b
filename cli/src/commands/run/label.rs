//! The label that tells others which `run` holds a lock.

use leasehold::Builder;

/// The host and the process id, such as `web-3 pid 4711`.
pub(super) fn of_this_process() -> String {
    label(&sysinfo::System::host_name().unwrap_or_default(), std::process::id())
}

/// Always a valid label: no name of a host may keep a job from running.
fn label(host: &str, process: u32) -> String {
    let process = format!(" pid {process}");
    let host = host.chars().filter(char::is_ascii_graphic);
    let host: String = host.take(Builder::LABEL_MAX - process.len()).collect();
    (host + &process).trim_start().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_is_cut_and_cleaned_but_the_process_stays() {
        assert_eq!(label("web-3", 4711), "web-3 pid 4711");
        assert_eq!(label("a\n\u{202e}b", 1), "ab pid 1");
        assert_eq!(label("", 1), "pid 1");
        let long = label(&"h".repeat(255), u32::MAX);
        assert!(long.len() == Builder::LABEL_MAX && long.ends_with("h pid 4294967295"), "{long}");
    }
}
