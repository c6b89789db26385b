//! Each way to wait, with each way to disturb it.

use std::os::fd::AsRawFd;
use std::thread::sleep;

use super::*;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Disturbance {
    None,
    Handled,
    Ignored,
    Stopped,
    /// The socket becomes readable.
    Data,
}

const CALLS: [&str; 29] = [
    "nanosleep",
    "clock_nanosleep",
    "until monotonic",
    "until realtime",
    "until boottime",
    "futex",
    "futex until monotonic",
    "futex until realtime",
    "poll",
    "ppoll",
    "select",
    "pselect6",
    "epoll_wait",
    "epoll_pwait",
    "epoll_pwait2",
    "sigtimedwait",
    "read",
    "readv",
    "recvfrom",
    "recvmsg",
    "recvmmsg",
    "write",
    "writev",
    "sendto",
    "sendmsg",
    "sendmmsg",
    "sendfile",
    "splice",
    "connect",
];

/// Waits, and describes the result with all that the call may have changed.
fn wait(name: &str, time: Duration, socket: &UnixStream) -> String {
    let file = socket.as_raw_fd();
    let epoll = call!(SYS_epoll_create1, 0);
    let mut event = [EPOLLIN, 0, 0];
    call!(SYS_epoll_ctl, epoll, EPOLL_CTL_ADD, file, &raw const event);
    let mut polled = pollfd { fd: file, events: POLLIN, revents: POLLOUT };
    let mut set = [0_u64; 16];
    set[file as usize / 64] = 1 << (file % 64);
    let mut mask = 1_u64 << (SIGUSR2 - 1);
    let mut word = 0;
    let vector = [&raw mut word as usize, 1];
    let mut message = [0, 0, &raw const vector as usize, 1, 0, 0, 0, 0];
    let pipe = std::io::pipe().unwrap();
    let source = std::fs::File::open("/proc/self/exe").unwrap();
    let (client, address) = full_listener(time);
    let millis = time.as_millis();
    let began = now(CLOCK_MONOTONIC);
    let mut left = spec(time);
    let [monotonic, realtime, boottime] =
        [CLOCK_MONOTONIC, CLOCK_REALTIME, CLOCK_BOOTTIME].map(|it| spec(now(it) + time));
    let timeout = spec(time);
    let result = match name {
        "nanosleep" => call!(SYS_nanosleep, &raw const timeout, &raw mut left),
        "clock_nanosleep" => {
            call!(SYS_clock_nanosleep, CLOCK_REALTIME, 0, &raw const timeout, &raw mut left)
        }
        "until monotonic" => call!(
            SYS_clock_nanosleep,
            CLOCK_MONOTONIC,
            TIMER_ABSTIME,
            &raw const monotonic,
            &raw mut left
        ),
        "until realtime" => {
            call!(SYS_clock_nanosleep, CLOCK_REALTIME, TIMER_ABSTIME, &raw const realtime, 0)
        }
        "until boottime" => {
            call!(SYS_clock_nanosleep, CLOCK_BOOTTIME, TIMER_ABSTIME, &raw const boottime, 0)
        }
        "futex" => {
            call!(SYS_futex, &raw const word, FUTEX_WAIT | FUTEX_PRIVATE_FLAG, 0, &raw mut left)
        }
        "futex until monotonic" => {
            call!(SYS_futex, &raw const word, FUTEX_WAIT_BITSET, 0, &raw const monotonic, 0, -1)
        }
        "futex until realtime" => call!(
            SYS_futex,
            &raw const word,
            FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME,
            0,
            &raw const realtime,
            0,
            -1
        ),
        "poll" => call!(SYS_poll, &raw mut polled, 1, millis),
        "ppoll" => call!(SYS_ppoll, &raw mut polled, 1, &raw mut left, &raw const mask, 8),
        "select" => call!(SYS_select, file + 1, &raw mut set, 0, 0, &raw mut left),
        "pselect6" => call!(SYS_pselect6, file + 1, &raw mut set, 0, 0, &raw mut left, 0),
        "epoll_wait" => call!(SYS_epoll_wait, epoll, &raw mut event, 1, millis),
        "epoll_pwait" => {
            call!(SYS_epoll_pwait, epoll, &raw mut event, 1, millis, &raw const mask, 8)
        }
        "epoll_pwait2" => call!(SYS_epoll_pwait2, epoll, &raw mut event, 1, &raw mut left, 0, 8),
        "sigtimedwait" => call!(SYS_rt_sigtimedwait, &raw const mask, 0, &raw mut left, 8),
        "read" => call!(SYS_read, file, &raw mut word, 1),
        "readv" => call!(SYS_readv, file, &raw const vector, 1),
        "recvfrom" => call!(SYS_recvfrom, file, &raw mut word, 1, 0, 0, 0),
        "recvmsg" => call!(SYS_recvmsg, file, &raw mut message, 0),
        "recvmmsg" => call!(SYS_recvmmsg, file, &raw mut message, 1, 0, 0),
        "write" => call!(SYS_write, file, &raw const word, 1),
        "writev" => call!(SYS_writev, file, &raw const vector, 1),
        "sendto" => call!(SYS_sendto, file, &raw const word, 1, 0, 0, 0),
        "sendmsg" => call!(SYS_sendmsg, file, &raw const message, 0),
        "sendmmsg" => call!(SYS_sendmmsg, file, &raw mut message, 1, 0),
        "sendfile" => call!(SYS_sendfile, file, source.as_raw_fd(), 0, 1),
        "splice" => call!(SYS_splice, file, 0, pipe.1.as_raw_fd(), 0, 1, 0),
        _ => call!(SYS_connect, client, &raw const address, 16),
    };
    call!(SYS_rt_sigprocmask, SIG_BLOCK, 0, &raw mut mask, 8);
    let left = match left {
        [0, 0] => "none",
        _ if left == timeout => "all",
        _ if left < timeout => "some",
        _ => "more",
    };
    let is_whole = has_taken(time, began);
    format!(
        "result {result}, whole time {is_whole}, left {left}, events {}, set {}, mask {mask}",
        polled.revents,
        set != [0; 16]
    )
}

/// A socket with a timeout, and the address of a listener that has no room for it.
fn full_listener(time: Duration) -> (i64, [u8; 16]) {
    let [listener, first, second] = [(); 3].map(|()| call!(SYS_socket, AF_INET, SOCK_STREAM, 0));
    let mut address = [AF_INET as u8, 0, 0, 0, 127, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0];
    let mut length = 16;
    let timeout = spec(time);
    call!(SYS_bind, listener, &raw const address, length);
    call!(SYS_listen, listener, 0);
    call!(SYS_getsockname, listener, &raw mut address, &raw mut length);
    call!(SYS_connect, first, &raw const address, length);
    call!(SYS_setsockopt, second, SOL_SOCKET, SO_SNDTIMEO, &raw const timeout, 16);
    (second, address)
}

fn disturbed(name: &str, time: Duration, disturbance: Disturbance) -> String {
    let (mut socket, mut peer) = UnixStream::pair().unwrap();
    socket.set_nonblocking(true).unwrap();
    while socket.write(&[0; 4096]).is_ok() {}
    socket.set_nonblocking(false).unwrap();
    socket.set_read_timeout(Some(time)).unwrap();
    socket.set_write_timeout(Some(time)).unwrap();
    assert_eq!(socket.read_timeout().unwrap(), Some(time));
    handle(SIGUSR1);
    let waiter = std::process::id();
    let await_state = |letters: &str| {
        while !state_of(waiter).is_none_or(|state| letters.contains(state)) {
            sleep(Duration::from_millis(1));
        }
    };
    let _disturber = Child::real(|| {
        await_state("S");
        sleep(time / 20);
        match disturbance {
            Disturbance::None => 0,
            Disturbance::Handled => call!(SYS_kill, waiter, SIGUSR1),
            Disturbance::Ignored => call!(SYS_kill, waiter, SIGWINCH),
            Disturbance::Data => peer.write(&[0]).unwrap() as i64,
            Disturbance::Stopped => {
                call!(SYS_kill, waiter, SIGSTOP);
                sleep(Duration::from_millis(10));
                await_state("Tt");
                call!(SYS_kill, waiter, SIGCONT)
            }
        };
        sleep(2 * time);
        String::new()
    });
    wait(name, time, &socket)
}

fn compare(disturbance: Disturbance) {
    let real =
        CALLS.map(|name| Child::real(|| disturbed(name, Duration::from_secs(3), disturbance)));
    let mut differences = Vec::new();
    for (name, real) in CALLS.iter().zip(real) {
        let traced = Child::traced(|| disturbed(name, HOUR, disturbance)).line();
        let mut real = real.line();
        assert!(real.starts_with("result"), "{name}: {real}");
        if disturbance == Disturbance::Ignored && name.ends_with("nanosleep") {
            // Any tracer makes Linux write the remainder, which means nothing after a success.
            real = real.replace("left all", "left some");
        }
        if disturbance == Disturbance::Data
            && (name.starts_with("send") || name.starts_with("write"))
        {
            // A known difference: data also wakes a blocked sender, whose timeout then starts again.
            real = real.replace("whole time true", "whole time false");
        }
        differences
            .extend((real != traced).then(|| format!("{name}: {traced}, but really {real}")));
    }
    assert!(differences.is_empty(), "{differences:#?}");
}

#[test]
fn each_wait_times_out_as_in_real_time() {
    compare(Disturbance::None);
}

#[test]
fn each_wait_meets_a_signal_handler_as_in_real_time() {
    compare(Disturbance::Handled);
}

#[test]
fn each_wait_outlasts_an_ignored_signal_as_in_real_time() {
    compare(Disturbance::Ignored);
}

#[test]
fn each_wait_meets_a_stop_as_in_real_time() {
    compare(Disturbance::Stopped);
}

#[test]
fn each_wait_meets_data_as_in_real_time() {
    compare(Disturbance::Data);
}

#[test]
fn an_invalid_timeout_gets_the_error_of_the_kernel() {
    assert_same("[-22, -14, -22]", |_| {
        let negative = [-1_i64, 0];
        format!(
            "{:?}",
            [
                call!(SYS_nanosleep, &raw const negative, 0),
                call!(SYS_nanosleep, 8, 0),
                call!(SYS_select, 0, 0, 0, 0, &raw const negative)
            ]
        )
    });
}

#[test]
fn each_read_of_a_socket_has_its_whole_timeout() {
    let child = Child::traced(|| {
        let (mut socket, mut peer) = UnixStream::pair().unwrap();
        socket.set_read_timeout(Some(HOUR)).unwrap();
        std::thread::spawn(move || {
            (0..3).try_for_each(|_| {
                sleep(HOUR * 2 / 3);
                peer.write_all(b"x")
            })
        });
        std::io::read_to_string(&mut socket).unwrap()
    });
    assert_eq!(child.line(), "xxx");
}
