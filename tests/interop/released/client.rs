//! A client of the last release of the library, built and driven by `tests/library/rolling_upgrade.rs`.
//!
//! The arguments are the URLs of the nodes. It answers each line of its input:
//! `acquire KEY…` with the fencing token or the error, and `extend` and `release` with `ok`.
//! It answers `hand_over` with a ticket, and `adopt TICKET` like `acquire`.
//! It has a label, and answers `holder KEY` with that of the key's holder.

use std::error::Error;
use std::io::{self, Write};
use std::time::Duration;

use leasehold::blocking::Client;

const TTL: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(10);

fn main() -> Result<(), Box<dyn Error>> {
    let builder = leasehold::Client::builder().nodes(std::env::args().skip(1)).fresh_servers(true);
    let builder = builder.ttl(TTL).max_ttl(TTL).connect_timeout(TIMEOUT).node_timeout(TIMEOUT);
    let builder = builder.label("released: café");
    let client = Client::connect_with(builder.release_within(TIMEOUT))?;
    let mut held = None;
    for line in io::stdin().lines() {
        let line = line?;
        let mut words = line.split(' ');
        let answer = match words.next() {
            Some("acquire") => match client.lock_all(words).with(|it| it.fenced()).try_acquire() {
                Ok(guard) => held.insert(guard).fencing_token().to_string(),
                Err(error) => error.to_string(),
            },
            Some("extend") => held.as_ref().ok_or("no lock")?.extend().map(|_| "ok".to_owned())?,
            Some("release") => held.take().ok_or("no lock")?.release().map(|_| "ok".to_owned())?,
            Some("hand_over") => held.take().ok_or("no lock")?.hand_over()?.to_string(),
            Some("adopt") => match line["adopt ".len()..].parse::<leasehold::Ticket>() {
                Ok(ticket) => {
                    let lock = client.lock_all(ticket.keys()).with(leasehold::Lock::fenced);
                    match lock.adopt(&ticket) {
                        Ok(guard) => held.insert(guard).fencing_token().to_string(),
                        Err(error) => error.to_string(),
                    }
                }
                Err(error) => error.to_string(),
            },
            Some("holder") => match client.status(words.next().ok_or("no key")?).state {
                leasehold::KeyState::Locked { label: Some(label), .. } => label,
                state => state.to_string(),
            },
            _ => return Err(format!("unknown command {line:?}").into()),
        };
        writeln!(io::stdout(), "{answer}")?;
    }
    Ok(())
}
