//! The server of `--serve` and the queue worker of `--worker`. Each lives through many runs.

use std::cell::RefCell;
use std::fs::File;
use std::io::Write;
use std::rc::Rc;
use std::time::Duration;

use leasehold_program_tester::{CopyHandle, Endpoints};
use strum::IntoStaticStr;
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::environment::{Environment, Launch, shell};
use crate::error::{Error, system};
use crate::hooks::{Commands, TAIL, ending, failure};
use crate::job::Job;
use crate::load::{self, Load};
use crate::terminal::Terminal;

#[derive(Clone, Copy, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Kind {
    Server,
    Worker,
}

impl Kind {
    /// The name of its log.
    pub(crate) fn name(self) -> &'static str {
        self.into()
    }

    fn has_ended(self, end: &str) -> String {
        match self {
            Kind::Server => format!(
                "--serve ended with {end}; it must listen on $LEASEHOLD_PORT until the test is over"
            ),
            Kind::Worker => format!(
                "--worker ended with {end}; it must wait for jobs until the test is over, even \
                 when Redis is emptied between runs"
            ),
        }
    }

    fn is_late(self, time: Duration, limit: Duration) -> String {
        let time = humantime::format_duration(time);
        let longer = humantime::format_duration(2 * limit).to_string().replace(' ', "");
        let problem = match self {
            Kind::Server => format!(
                "--serve did not listen on $LEASEHOLD_PORT within {time}; give it that port, in \
                 single quotes"
            ),
            Kind::Worker => format!(
                "--worker sent no request to Redis within {time}; let it connect to $REDIS_URL"
            ),
        };
        format!("{problem}, or give it more time with --timeout {longer}")
    }
}

pub(crate) struct Daemon {
    pub(crate) kind: Kind,
    /// The number of its instance, from 0.
    pub(crate) instance: usize,
    pub(crate) job: Job,
    load: Load,
    output: Rc<RefCell<Output>>,
    terminal: Rc<Terminal>,
    /// The function with which the present run reads the output.
    reader: Option<Rc<dyn Fn()>>,
}

#[derive(Default)]
struct Output {
    /// For an error message.
    tail: Vec<u8>,
    is_new: bool,
    /// Where it goes during a run.
    run: Option<(CopyHandle, File)>,
}

impl Daemon {
    pub(crate) fn start(
        (kind, instance): (Kind, usize),
        line: &str,
        environment: &Environment,
        endpoints: &Endpoints,
    ) -> Result<Daemon, Error> {
        let terminal = Rc::new(
            Terminal::open(environment.inquiry.clone())
                .map_err(system("opening a pseudo-terminal"))?,
        );
        let launch = Launch {
            name: &format!("{}{}", kind.name(), instance + 1),
            command: &shell(line),
            instance,
            endpoints,
            output: &terminal.theirs,
            exits: None,
        };
        let job = environment.start(&launch).map_err(system("starting a shell"))?;
        let output = Rc::default();
        spawn_local(read(Rc::clone(&terminal), Rc::clone(&output)));
        Ok(Daemon { kind, instance, job, load: Load::default(), output, terminal, reader: None })
    }

    /// Waits until it `is_ready`, which may also return what stands in the way. Returns how long that has taken.
    pub(crate) async fn await_start(
        &mut self,
        commands: &Commands,
        is_ready: impl AsyncFn(&Job) -> Result<bool, String>,
    ) -> Result<Duration, Error> {
        let began = leasehold_test_servers::now();
        // Time without a sign that it is still starting.
        let mut idle = Duration::ZERO;
        loop {
            let before = leasehold_test_servers::now();
            if is_ready(&self.job).await.map_err(|text| self.failure(&text))? {
                return Ok(began.elapsed());
            }
            self.check_running().await?;
            if idle > commands.limit || began.elapsed() > commands.start_limit {
                let time = Duration::from_secs(began.elapsed().as_secs());
                let time = time.max(commands.limit).min(commands.start_limit);
                return Err(self.failure(&self.kind.is_late(time, commands.start_limit)));
            }
            sleep(load::INTERVAL).await;
            idle += before.elapsed().saturating_sub(self.busy_time());
            if std::mem::take(&mut self.output.borrow_mut().is_new) {
                idle = Duration::ZERO;
            }
        }
    }

    pub(crate) async fn check_running(&mut self) -> Result<(), Error> {
        if self.job.is_running() {
            return Ok(());
        }
        // Its last words may be unread.
        sleep(load::INTERVAL).await;
        let end = ending(self.job.command_ended().await.code());
        Err(self.failure(&self.kind.has_ended(&end)))
    }

    /// An error that quotes the end of its output.
    pub(crate) fn failure(&self, text: &str) -> Error {
        failure(text, &self.output.borrow().tail)
    }

    /// See [`Load::busy_time`].
    pub(crate) fn busy_time(&mut self) -> Duration {
        self.load.busy_time(&self.job)
    }

    /// Tells the run how busy it has been since the last call.
    pub(crate) fn report_load(&mut self) {
        let time = self.busy_time();
        self.output.borrow().run.iter().for_each(|(handle, _)| handle.was_busy(time));
    }

    /// From now on, its output and its load belong to this run, or to none.
    pub(crate) fn report_to(&mut self, run: Option<(CopyHandle, File)>) {
        self.load = Load::default();
        self.reader = run.as_ref().map(|(handle, _)| {
            let (terminal, output) = (Rc::clone(&self.terminal), Rc::clone(&self.output));
            let read: Rc<dyn Fn()> = Rc::new(move || {
                terminal.unread().for_each(|bytes| output.borrow_mut().add(&bytes))
            });
            handle.before_each_request(&read);
            read
        });
        self.output.borrow_mut().run = run;
    }
}

impl Output {
    fn add(&mut self, bytes: &[u8]) {
        self.is_new = true;
        self.tail.extend_from_slice(bytes);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL));
        if let Some((handle, file)) = &mut self.run {
            handle.output(bytes);
            // On a full disk, the next run fails to begin.
            let _ = file.write_all(bytes);
        }
    }
}

async fn read(terminal: Rc<Terminal>, output: Rc<RefCell<Output>>) {
    while let Ok(bytes) = terminal.read().await {
        output.borrow_mut().add(&bytes);
    }
}
