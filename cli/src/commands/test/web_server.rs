//! The server of `--serve`, which lives through all runs.

use std::cell::RefCell;
use std::fs::File;
use std::io::Write;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use leasehold_adversary::{CopyHandle, Endpoints};
use tokio::net::TcpStream;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::environment::{Environment, Launch, shell};
use super::hooks::{TAIL, ending, failure};
use super::load::{self, Load};
use super::terminal::Terminal;
use super::worker::system;
use crate::exit::Failure;
use crate::servers::job::Job;

const POLL: Duration = Duration::from_millis(20);

pub(super) struct WebServer {
    pub(super) job: Job,
    output: Rc<RefCell<Output>>,
}

#[derive(Default)]
struct Output {
    /// For an error message.
    tail: Vec<u8>,
    /// Where it goes during a run.
    run: Option<(CopyHandle, File)>,
}

impl WebServer {
    pub(super) fn start(
        line: &str,
        environment: &Environment,
        endpoints: &Endpoints,
    ) -> Result<WebServer, Failure> {
        let terminal = Terminal::open().map_err(system("opening a pseudo-terminal"))?;
        let launch = Launch {
            name: "server",
            command: &shell(line),
            endpoints,
            output: &terminal.theirs,
            exits: None,
        };
        let job = environment.start(&launch).map_err(system("starting a shell"))?;
        let output = Rc::default();
        spawn_local(read(terminal, Rc::clone(&output)));
        Ok(WebServer { job, output })
    }

    pub(super) async fn await_port(&mut self, port: u16, limit: Duration) -> Result<(), Failure> {
        let addresses: [SocketAddr; 2] =
            [(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()];
        let listens = async {
            while TcpStream::connect(&addresses[..]).await.is_err() {
                self.check_running().await?;
                sleep(POLL).await;
            }
            Ok(())
        };
        let result = timeout(limit, listens).await;
        result.unwrap_or_else(|_| {
            let limit = humantime::format_duration(limit);
            let text = format!(
                "--serve did not listen on $LEASEHOLD_PORT within {limit}; give it \
                 that port, in single quotes, or raise --timeout"
            );
            Err(failure(&text, &self.output.borrow().tail))
        })
    }

    pub(super) async fn check_running(&mut self) -> Result<(), Failure> {
        if self.job.is_running() {
            return Ok(());
        }
        // Its last words may be unread.
        sleep(POLL).await;
        let end = ending(self.job.command_ended().await.code());
        let text = format!(
            "--serve ended with {end}; it must listen on $LEASEHOLD_PORT until the test is over"
        );
        Err(failure(&text, &self.output.borrow().tail))
    }

    /// Tells the run how busy it is, for as long as there is one.
    pub(super) async fn report_load(&self) -> Option<()> {
        let mut load = Load::default();
        loop {
            let time = load.busy_time(&self.job);
            self.output.borrow().run.as_ref()?.0.was_busy(time);
            sleep(load::INTERVAL).await;
        }
    }

    /// From now on, its output belongs to this run, or to none.
    pub(super) fn report_to(&self, run: Option<(CopyHandle, File)>) {
        self.output.borrow_mut().run = run;
    }
}

async fn read(terminal: Terminal, output: Rc<RefCell<Output>>) {
    while let Ok(bytes) = terminal.read().await {
        let Output { tail, run } = &mut *output.borrow_mut();
        tail.extend_from_slice(&bytes);
        tail.drain(..tail.len().saturating_sub(TAIL));
        if let Some((handle, file)) = run {
            handle.output(&bytes);
            // On a full disk, the next run fails to begin.
            let _ = file.write_all(&bytes);
        }
    }
}
