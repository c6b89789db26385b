//! The option `--fault` of `proxy` and `fake`, and the log of the faults that they inject.

use std::io;

use leasehold_test_servers::proxy::Rule;
use tracing_subscriber::fmt::time::uptime;

use crate::exit::{Failure, guarded};
use crate::layout::log_has_colours;

/// Parses the values of `--fault`.
pub(crate) fn parse_rules(faults: &[String]) -> Result<Vec<Rule>, Failure> {
    let rule = |text: &String| {
        text.parse().map_err(|error| Failure::Argument(format!("--fault: {error}")))
    };
    faults.iter().map(rule).collect()
}

/// Logs a line to standard error for each injected fault, and what scripts of `leasehold fake` log.
pub(crate) fn log_faults() {
    let logger = tracing_subscriber::fmt().with_writer(|| GuardedStderr).with_timer(uptime());
    let logger = logger.with_ansi(log_has_colours()).with_level(false);
    let logger = logger
        .with_target(false)
        .with_env_filter("off,leasehold_test_servers=info,leasehold_fake=info");
    // This fails only if a logger is already set.
    let _ = logger.try_init();
}

/// The writer for `tracing`, which passes each event in one call.
struct GuardedStderr;

impl io::Write for GuardedStderr {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(guarded(&String::from_utf8_lossy(event)).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
