//! Says why nothing was checked, and what to do.

use leasehold_history::words::list;
use leasehold_processes::hooks::ending;
use leasehold_program_tester::{
    CommandWords, Deployment, End, ErrorReply, Hazard, MAX_EVENTS, Refusal, Results, SECOND,
    Verdict, shortened,
};

use super::summary::Summary;

/// The lines that show an undisturbed run which has failed: its timeline, the errors that Redis has answered, and where
/// things stood if it did not end.
pub(super) fn failed_run(results: &Results) -> Vec<String> {
    let Some(run) = &results.failed_run else { return Vec::new() };
    let errors = run.errors.iter().map(|ErrorReply { command, error, count, request }| {
        let request = request.as_ref().unwrap_or(command);
        match count {
            1 => format!("Redis answered {request} with: {error}"),
            _ => format!("Redis answered {request} {count} times with: {error}"),
        }
    });
    let hang = run.hang.iter().map(|sentence| format!("At the end, {sentence}"));
    super::text::timeline(&run.timeline).into_iter().chain(errors).chain(hang).collect()
}

impl Summary<'_> {
    fn has_failed_in_pytest(&self) -> bool {
        CommandWords::new(&self.test.command_line()).of_pytest().is_some()
            || self.results.output.iter().any(|line| line.contains("= short test summary info ="))
    }

    /// Whether a finding may explain why the undisturbed run has failed. A key that is left is only a consequence.
    fn may_have_found_cause(&self) -> bool {
        self.with(Verdict::Found).any(|entry| entry.hazard != Hazard::KeyLeft)
    }

    /// Why no scenario was played, and what to do.
    pub(super) fn refusal(&self) -> Option<(String, &'static str)> {
        let single = "let the test connect to $REDIS_URL as to a single server without TLS, or to each of $REDIS_URLS";
        let keys = list(self.results.profile.skipped_keys.iter().cloned(), 3);
        let guess = match self.results.profile.unfollowed.first() {
            Some(why) => format!("; {why}"),
            None if keys.is_empty() => keys,
            None => format!("; {keys} may be one"),
        };
        let settings = &self.test.settings;
        let add_check = self.results.profile.more_evidence();
        let is_named = !settings.keys.is_empty();
        let name_it = if is_named {
            add_check
        } else {
            "name the lock with --key, or say what must hold with --once or --verify"
        };
        if let Some((code, cause)) =
            self.results.error_reply.as_ref().filter(|_| !self.may_have_found_cause())
        {
            let name = cause.map_or(String::new(), |cause| format!(" [{}]", cause.id()));
            let reason =
                format!("the undisturbed run failed after Redis had answered {code}{name}");
            let remedy = cause.map_or(
                "correct the request that Redis rejects; a library may hide that error",
                |it| it.remedy(),
            );
            return self.results.refusal.as_ref().map(|_| (reason, remedy));
        }
        let (reason, advice) = match self.results.refusal.as_ref()? {
            Refusal::Failed(End::Exited(code)) => {
                let end = ending(*code);
                if self.with(Verdict::Found).any(|entry| entry.hazard.is_expiry()) {
                    let reason = format!(
                        "without any fault, the lock expired during the job, which ended with {end}"
                    );
                    return Some((
                        reason,
                        "fix that first; faults are played once the command succeeds",
                    ));
                }
                let steps =
                    self.results.failed_run.as_ref().and_then(|run| run.unprotected.as_ref());
                if self.may_have_found_cause() {
                    let mut reason = format!("without any fault, the job ended with {end}");
                    reason.extend(steps.map(|steps| format!(", and {steps}")));
                    return Some((
                        reason,
                        "fix what was found; faults are played once the command succeeds",
                    ));
                }
                if let Some(steps) = steps {
                    return Some((
                        format!("the undisturbed run ended with {end}, and {steps}"),
                        "if those need the lock, fix that first; faults are played once the command succeeds",
                    ));
                }
                if self.test.settings.harness().has_check() {
                    let advice = if settings.setup.is_some() {
                        "let it succeed in every run, on the data of your --setup"
                    } else {
                        "let it succeed in every run, on the empty servers in $REDIS_URL; \
                         --setup can reset its data"
                    };
                    return Some((format!("a copy that ran alone ended with {end}"), advice));
                }
                let advice = if self.has_failed_in_pytest() {
                    "let it pass on the empty servers in $REDIS_URL. PYTEST_ADDOPTS has turned capturing off, and \
                     logging on from the level INFO; if a test asserts on caplog, add --log-cli-level=WARNING"
                } else {
                    "let it succeed on the empty servers in $REDIS_URL or $REDIS_URLS; --nodes sets their \
                     number, and --port a fixed address"
                };
                return Some((format!("the undisturbed run ended with {end}"), advice));
            }
            Refusal::Failed(End::TooLong) => {
                let reason =
                    format!("the undisturbed run has more than {MAX_EVENTS} requests and lines");
                return Some((reason, "run only the tests that take locks"));
            }
            Refusal::Failed(_) | Refusal::NeverConnects
                if settings.service_time.is_some()
                    && super::other_servers::has_used_redis(self.other_servers) =>
            {
                (
                    "the service used another Redis server, and no key on those of the test",
                    "connect to $REDIS_URL; if it only starts slowly, raise --patience",
                )
            }
            Refusal::Failed(_) => {
                let limit = humantime::format_duration(std::time::Duration::from_micros(
                    self.results.timeout as u64,
                ));
                let advice = if settings.service_time.is_some() {
                    "raise --timeout"
                } else if settings.worker.is_some() {
                    "let the worker take jobs from the queue that the command uses, or raise --timeout"
                } else {
                    "if it never exits, add --for 10s; otherwise raise --timeout"
                };
                return Some((format!("the undisturbed run did not end within {limit}"), advice));
            }
            Refusal::Expects(Deployment::Cluster) => (
                "the client expects a cluster, and used no key although a server posed as one",
                single,
            ),
            Refusal::Expects(Deployment::Sentinel) => (
                "the client expects Sentinels, and used no key although a server posed as one",
                if settings.master_name.is_some() {
                    single
                } else {
                    "give the name of its primary with --master-name"
                },
            ),
            Refusal::Expects(Deployment::Tls) => {
                ("the client expects TLS, which `test` does not offer", single)
            }
            Refusal::NoRequest => (
                "no lock was seen, because no request on a key reached the servers",
                "connect to $REDIS_URL or $REDIS_URLS, or name the program's port with --port; turn off test \
                 caches (go test -count=1)",
            ),
            Refusal::NeverConnects => {
                let limit = humantime::format_duration(std::time::Duration::from_micros(
                    self.results.timeout as u64,
                ));
                return Some((
                    format!(
                        "the undisturbed run did not end within {limit}, and never connected to the servers"
                    ),
                    "connect to $REDIS_URL, or name the program's port with --port; let the command send a web server its request",
                ));
            }
            Refusal::NoWaitForJob(is_other) => {
                let command = if *is_other { "the command of --other" } else { "the command" };
                return Some((
                    format!(
                        "{command} does not wait for its job: it succeeded while the worker was stopped"
                    ),
                    "let it queue a job and wait until that is done, as by waiting for its result or polling its status",
                ));
            }
            Refusal::NoCondition => (
                "the lock is stored without a condition",
                "fix that first; faults are played once the lock can deny a client",
            ),
            Refusal::NoLock if is_named => {
                let why = self.results.profile.unfollowed.first();
                let why = why.map_or("no lease of the named key could be followed", String::as_str);
                return Some((format!("{why}, and no steps of work repeat"), add_check));
            }
            Refusal::NoLock => {
                let reason = "no lock was seen, and no work that a second copy could wait for";
                return Some((
                    format!("{reason}{guess}"),
                    if guess.is_empty() { add_check } else { name_it },
                ));
            }
            Refusal::UnprovenLock => {
                return Some((format!("no lock was seen for sure{guess}"), name_it));
            }
            Refusal::NoMeeting(reason) => {
                return Some((
                    format!(
                        "no lock was seen, and two copies cannot meet to show one, because {reason}{guess}"
                    ),
                    "let two copies run side by side: without --jobs 1, --port or a flush, and listening on $LEASEHOLD_PORT",
                ));
            }
            Refusal::NoWaiting(lines) => {
                let lines = shortened(lines);
                return Some((
                    format!("no lock was seen: two copies printed \"{lines}\" at once{guess}"),
                    if is_named || settings.work.is_some() {
                        "if a lock should prevent that, it has failed, and --once or --verify will show how. \
                     Give a queue a single job with a fixed ID, and a semaphore one place"
                    } else {
                        "if a lock should prevent that, it has failed; name it with --key, or other lines with --work. \
                     Give a queue a single job with a fixed ID, and a semaphore one place"
                    },
                ));
            }
            Refusal::NoMatch if settings.setup.is_some() => {
                ("--once matches no line of the output", "change the expression")
            }
            Refusal::NoMatch => (
                "--once matches no line of the output",
                "change the expression; if an earlier test has done the work, reset the data with --setup",
            ),
            Refusal::WorkDone(sign) => {
                return Some((
                    format!("later runs find the work already done: they {sign}"),
                    if settings.setup.is_some() {
                        "let your --setup reset that data too"
                    } else {
                        "reset all data before each run with --setup"
                    },
                ));
            }
            Refusal::RepeatedAlone(what) => {
                return Some((
                    format!("--once cannot tell, because {what} by one copy that ran alone"),
                    "if its logger repeats lines, let the expression match only one of them; otherwise that copy does \
                     the work twice",
                ));
            }
            Refusal::NoSchedule(gap, advice) => {
                return Some((format!("no schedule could be judged, because {gap}"), advice));
            }
            Refusal::SharedQueue => (
                "no lock was seen: each copy offers a job of its own, which either may do",
                "offer a single job, with the same ID in every instance",
            ),
            Refusal::ShortWork(needed) => {
                let seconds = needed / SECOND + 1;
                return Some((
                    format!(
                        "no lock was seen, and a job must last {seconds}s to show whether a second copy waits{guess}"
                    ),
                    "let the job take more steps",
                ));
            }
            Refusal::NoChosenLock => {
                let locks = self.results.profile.locks.iter().map(|lock| lock.name().to_owned());
                let advice = if self.test.is_replay() {
                    "replay a plan with the command that it was saved for"
                } else {
                    "change --key"
                };
                return Some((
                    format!("no lock matches the pattern; the program has {}", list(locks, 5)),
                    advice,
                ));
            }
        };
        Some((reason.to_owned(), advice))
    }
}
