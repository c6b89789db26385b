//! Whether the servers of a run follow the virtual clock. One that lags would let keys expire early.

use std::time::Duration;

use leasehold_test_servers::TestServerError;

use super::{Runtime, wall_clock};
use crate::log::{MS, Micros, SECOND};

/// The jump after which the servers are asked.
const JUMP: Duration = Duration::from_millis(100);
/// Servers keep a reading of their clock for up to a millisecond.
const CACHED: Micros = 2 * MS;

impl Runtime {
    /// By how much the clock of a server is wrong after a jump of the virtual one, if it is. `None` in real time.
    ///
    /// # Errors
    /// If a server has ended.
    pub async fn error_of_clocks(&self) -> Result<Option<Micros>, TestServerError> {
        if !leasehold_virtual_time::is_on() {
            return Ok(None);
        }
        // A server that has just read its clock is the likeliest to go by that reading.
        self.ask_all(&[b"TIME"]).await?;
        tokio::time::sleep(JUMP).await;
        let asked = wall_clock();
        let replies = self.ask_all(&[b"TIME"]).await?;
        let answered = wall_clock();
        let errors = replies.into_iter().filter_map(|reply| {
            let (seconds, micros): (Micros, Micros) = redis::from_redis_value(reply).ok()?;
            let time = seconds * SECOND + micros;
            Some((asked - time).max(time - answered))
        });
        Ok(errors.max().filter(|error| *error > CACHED))
    }
}
