//! Handles the stops of the traced threads.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::{fs, io, mem, ptr};

use libc::c_int;
use rustix::io::Errno;
use rustix::process::Signal;

use super::channel::{Channel, Notice};
use super::clock::Clock;
use super::counter::Counter;
use super::filter::REFUSED;
use super::kernel::{self, Pid, Result};
use super::peers::{self, Peers, Permission};
use super::socket_timeouts::{self, SocketTimeouts};
use super::syscall::{Action, RESTART_UNLESS_HANDLED, Syscall};
use super::thread::{self, State, Thread, socket_of};
use super::timers::{self, Timers};
use super::vdso::Patch;
use super::{forbidden, reads, waits};
use crate::{Guard, Reason, Refusal, Unavailable};

/// The signal with which a thread stops after a system call.
const AFTER_CALL: c_int = libc::SIGTRAP | 0x80;
/// The code segment of 64-bit programs.
const CODE_64: u64 = 0x33;

pub(super) struct Tracer {
    /// The process that has entered virtual time, and its exit code once it has ended.
    root: Pid,
    pub(super) exit_code: Option<c_int>,
    pub(super) clock: &'static Clock,
    patch: Patch,
    counter: Counter,
    pub(super) channel: Channel,
    pub(super) threads: BTreeMap<Pid, Thread>,
    pub(super) timers: Timers,
    pub(super) socket_timeouts: SocketTimeouts,
    pub(super) peers: Peers,
}

impl Tracer {
    /// Traces a child that has just been forked, and lets it go on.
    pub(super) fn attach(
        root: Pid,
        clock: &'static Clock,
        patch: Patch,
        channel: Channel,
    ) -> std::result::Result<Tracer, Unavailable> {
        let options = libc::PTRACE_O_TRACESECCOMP
            | libc::PTRACE_O_TRACESYSGOOD
            | libc::PTRACE_O_TRACECLONE
            | libc::PTRACE_O_TRACEFORK
            | libc::PTRACE_O_TRACEVFORK
            | libc::PTRACE_O_TRACEEXEC
            | libc::PTRACE_O_EXITKILL;
        kernel::seize(root, options).map_err(forbidden("tracing a process with ptrace"))?;
        patch.apply(root, ptr::from_ref(clock) as u64).map_err(forbidden("changing the vDSO"))?;
        let thread = Thread::open(root).map_err(forbidden("reading the state of a thread"))?;
        channel.start_child().map_err(forbidden("a pair of sockets"))?;
        Ok(Tracer {
            root,
            exit_code: None,
            clock,
            patch,
            counter: Counter::new(),
            channel,
            threads: BTreeMap::from([(root, thread)]),
            timers: Timers::default(),
            socket_timeouts: SocketTimeouts::default(),
            peers: Peers::default(),
        })
    }

    /// Handles a stop or the end of a thread. Returns whether there was one.
    pub(super) fn handle_event(&mut self) -> bool {
        let mut status = 0;
        // SAFETY: `status` outlives the call.
        let id = unsafe { libc::waitpid(-1, &mut status, libc::__WALL | libc::WNOHANG) };
        if id <= 0 {
            return false;
        }
        if libc::WIFSTOPPED(status) {
            self.handle_stop(id, libc::WSTOPSIG(status), status >> 16);
            return true;
        }
        self.threads.remove(&id);
        self.timers.after_exit(id);
        if id == self.root {
            let has_exited = libc::WIFEXITED(status);
            self.exit_code = Some(if has_exited {
                libc::WEXITSTATUS(status)
            } else {
                128 + libc::WTERMSIG(status)
            });
        }
        true
    }

    fn handle_stop(&mut self, id: Pid, signal: c_int, event: c_int) {
        if event == libc::PTRACE_EVENT_EXEC {
            // The thread that has started a program takes the ID of its process.
            let _ = kernel::thread_of_event(id).map(|former| self.threads.remove(&former));
            self.threads.remove(&id);
        }
        let thread = match self.thread(id) {
            Ok(thread) => thread,
            Err(error) => return self.give_up(id, error),
        };
        let process = thread.process;
        let state = mem::take(&mut thread.state);
        let was_interrupted = mem::take(&mut thread.is_interrupted);
        let is_stopped = event == libc::PTRACE_EVENT_STOP && signal != libc::SIGTRAP;
        thread.is_stopped = is_stopped;
        let mut is_delivery = event == 0 && signal != AFTER_CALL;
        let next = Syscall::of(id).and_then(|call| match (event, state) {
            (libc::PTRACE_EVENT_SECCOMP, state) => self.before_call(call, process, state),
            (libc::PTRACE_EVENT_EXEC, _) => self.after_exec(call),
            (0, state) if !is_delivery => self.after_call(call, process, state),
            (0 | libc::PTRACE_EVENT_STOP, State::OnSocket { .. })
                if call.was_interrupted() && was_interrupted =>
            {
                call.finish(socket_timeouts::result(&call)).map(|()| State::Free)
            }
            (0, _) if self.counter.answer(call, signal, self.clock.now()) => {
                is_delivery = false;
                Ok(State::Free)
            }
            (0, state) => before_signal(call, signal, state),
            (libc::PTRACE_EVENT_STOP, state) => Ok(state),
            (_, state) => {
                // A new thread is busy before its first stop. It may also have been reported dead already.
                let _ = self.thread(kernel::thread_of_event(id)?);
                Ok(state)
            }
        });
        let state = match next {
            Ok(state) => state,
            Err(Errno::PERM) => return self.give_up(id, Errno::PERM.into()),
            // The thread was killed, or its arguments are invalid, which the kernel will tell it.
            Err(_) => State::Free,
        };
        let request = match state {
            _ if is_stopped => libc::PTRACE_LISTEN,
            State::Observed | State::Postponed(_) | State::Waiting(..) => libc::PTRACE_SYSCALL,
            _ => libc::PTRACE_CONT,
        };
        if let Some(thread) = self.threads.get_mut(&id) {
            thread.reached.take_if(|_| matches!(state, State::Waiting(..)));
            thread.state = state;
        }
        let signal = if is_delivery { signal as usize } else { 0 };
        // SAFETY: these requests use no memory of this process.
        unsafe { libc::ptrace(request, id, 0_usize, signal) };
    }

    fn thread(&mut self, id: Pid) -> io::Result<&mut Thread> {
        match self.threads.entry(id) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(place) => Ok(place.insert(Thread::open(id)?)),
        }
    }

    /// Lets a new program attach the clock before its first instruction.
    fn after_exec(&mut self, start: Syscall) -> Result<State> {
        let id = start.thread;
        self.timers.after_exec(id);
        if start.registers.cs != CODE_64 {
            self.refuse(id, Reason::Feature("32-bit code".to_owned()));
            return Ok(State::Free);
        }
        leasehold_proc_files::status(&id).inspect(|status| self.clock.share_with(status.ruid));
        let mut attach = start;
        attach.registers.rip = self.patch.apply(id, 0).or(Err(Errno::PERM))?;
        for (index, value) in [self.clock.segment as u64, 0, 0].into_iter().enumerate() {
            attach.set_argument(index, value);
        }
        attach.store().map(|()| State::Attaching(start))
    }

    fn before_call(&mut self, call: Syscall, process: Pid, state: State) -> Result<State> {
        let earlier_deadline = match state {
            State::Attaching(start) => {
                let address = i64::try_from(call.arguments()[0]).or(Err(Errno::PERM))?;
                self.patch.apply(process, address as u64).or(Err(Errno::PERM))?;
                return start.skip(0).map(|()| State::Free);
            }
            State::Interrupted { due, restarts: true } => Some(due),
            // The kernel starts the call again after an ignored signal, and its timeout goes on.
            State::OnSocket { sleeps: None, .. } if peers::CALLS.contains(&call.number()) => {
                return self
                    .before_call(call, process, State::Free)
                    .map(|next| if matches!(next, State::Free) { state } else { next });
            }
            _ => None,
        };
        let action = if waits::is_wait(call.number()) {
            waits::begin(&call, self.clock, earlier_deadline)?
        } else {
            self.decide(&call, process)?
        };
        match action {
            Action::Run => {}
            Action::Return(result) => call.skip(result)?,
            Action::Refuse(reason) => self.refuse(process, reason),
            Action::Observe => return Ok(State::Observed),
            Action::Wait(wait) => {
                return wait.remove_timeout(call).map(|()| State::Waiting(call, wait));
            }
            Action::Prepend(number, arguments) => {
                let mut other = call;
                other.registers.orig_rax = number as u64;
                (0..).zip(arguments).for_each(|(index, value)| other.set_argument(index, value));
                return other.store().map(|()| State::Postponed(call));
            }
        }
        Ok(State::Free)
    }

    /// Decides about a call that is no wait.
    fn decide(&mut self, call: &Syscall, process: Pid) -> Result<Action> {
        let [file, second, ..] = call.arguments();
        let number = call.number();
        let action = match number {
            _ if reads::CALLS.contains(&number) => return reads::begin(call, self.clock),
            _ if timers::CALLS.contains(&number) => {
                return self.timers.begin(call, process, self.clock);
            }
            _ if peers::CALLS.contains(&number) => {
                self.peers.begin(call, process, self.permission(process))?
            }
            libc::SYS_setsockopt if second as c_int == libc::IPPROTO_TCP => {
                peers::keep_undelayed(call)?
            }
            libc::SYS_setsockopt | libc::SYS_getsockopt => self.socket_timeouts.begin(call)?,
            // Runtimes then use epoll, as they do in a container.
            libc::SYS_io_uring_setup => return Ok(Action::Return(-i64::from(libc::ENOSYS))),
            _ => {
                let refused = REFUSED.iter().find(|(known, ..)| *known == number);
                return Ok(refused.map_or(Action::Run, |(.., name)| Action::refuse(name)));
            }
        };
        // The sockets that a listener accepts would inherit its timeout.
        let is_listener_with_timeout = socket_of(call.thread, file).is_some_and(|it| {
            self.peers.listeners.contains(&it) && self.socket_timeouts.has_any(it)
        });
        Ok(if is_listener_with_timeout {
            Action::refuse("a timeout on a listening socket")
        } else {
            action
        })
    }

    fn permission(&self, process: Pid) -> Permission {
        if process == self.root {
            Permission::Full
        } else if self.clock.has(Guard::Command) {
            Permission::AtRealSpeed
        } else {
            Permission::None
        }
    }

    fn after_call(&mut self, call: Syscall, process: Pid, state: State) -> Result<State> {
        match state {
            State::Waiting(original, wait) => {
                let restarts = call.result() != -i64::from(libc::EINTR);
                let due = wait.end(original, &call, self.clock.now())?;
                return Ok(due.map_or(State::Free, |due| State::Interrupted { due, restarts }));
            }
            State::Postponed(mut original) => {
                // The instruction `syscall` has two bytes, and takes its number from the register of the result.
                original.registers.rip -= 2;
                original.finish(original.number())?;
            }
            _ if call.result() < 0 => {}
            _ if call.number() == libc::SYS_timer_create => {
                self.timers.add(&call, process, self.clock)?
            }
            _ if call.number() == libc::SYS_bind => self.peers.add(&call)?,
            _ => reads::end(call, self.clock)?,
        }
        Ok(State::Free)
    }

    /// Refuses a thread that the tracer cannot read or change, unless that is because it has been killed meanwhile.
    fn give_up(&self, id: Pid, error: io::Error) {
        if Syscall::of(id).is_ok() {
            self.refuse(id, Reason::Feature(format!("a process that cannot be traced ({error})")));
        }
    }

    fn refuse(&self, process: Pid, reason: Reason) {
        let name = fs::read_to_string(format!("/proc/{process}/comm")).unwrap_or_default();
        self.channel
            .report(&Notice::Refused(Refusal { program: name.trim_end().to_owned(), reason }));
        kernel::kill(self.root, Signal::TERM);
        kernel::kill(process, Signal::KILL);
    }
}

/// Lets a signal do to the call that it has interrupted what it would do without the tracer.
fn before_signal(call: Syscall, signal: c_int, state: State) -> Result<State> {
    if matches!(state, State::Attaching(_)) {
        return Ok(state);
    } else if call.number() < 0 || !call.was_interrupted() {
        return Ok(State::Free);
    }
    let is_handled = thread::has_handler(call.thread, signal);
    let is_ignored = !is_handled && thread::ignores(call.thread, signal);
    if is_ignored && waits::is_wait(call.number()) && call.result() == -i64::from(libc::EINTR) {
        call.finish(RESTART_UNLESS_HANDLED)?;
    }
    Ok(match state {
        State::Interrupted { due, restarts } if !is_handled => {
            State::Interrupted { due, restarts: restarts || is_ignored }
        }
        State::OnSocket { due, .. } if is_ignored => State::OnSocket { due, sleeps: None },
        // Linux never starts a call on a socket with a timeout again.
        State::OnSocket { .. } => call.finish(-i64::from(libc::EINTR)).map(|()| State::Free)?,
        _ => State::Free,
    })
}
