//! What runs in real time: the kernel's own timers and threads, and processes that are not traced.

use std::fs::File;
use std::io::Read;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, FromRawFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::thread::{sleep, spawn};

use leasehold_virtual_time::{RealSpeed, hindrances, refusal, watch_terminal};

use super::*;

/// The reason for which a child of the traced process is refused.
fn reason<T>(body: impl FnOnce() -> T) -> String {
    let root = Child::traced(|| {
        handle(SIGTERM);
        Child::real(|| (body(), String::new()).1).line();
        format!("{:?}", refusal().map(|it| it.reason))
    });
    root.line()
}

#[test]
fn a_timer_that_is_not_followed_is_refused_by_name() {
    let time = [[1_i64, 0]; 2];
    let time = &raw const time;
    let listener = || TcpListener::bind("127.0.0.1:0").unwrap();
    for (name, said) in [
        ("timerfd", reason(|| call!(SYS_timerfd_settime, -1, 0, time, 0))),
        ("semtimedop", reason(|| call!(SYS_semtimedop, -1, 0, 0, time))),
        ("mq_timedreceive", reason(|| call!(SYS_mq_timedreceive, -1, 0, 0, 0, time))),
        ("futex_waitv", reason(|| call!(SYS_futex_waitv, 0, 0, 0, time, 0))),
        ("priority inheritance", reason(|| call!(SYS_futex, 0, FUTEX_LOCK_PI, 0, time))),
        (
            "listening",
            reason(|| {
                call!(SYS_setsockopt, listener().as_raw_fd(), SOL_SOCKET, SO_RCVTIMEO, time, 16)
            }),
        ),
    ] {
        assert!(said.contains(name), "{name}: {said}");
    }
    assert_eq!(Child::traced(|| call!(SYS_io_uring_setup, 1, 0).to_string()).line(), "-38");
}

#[test]
fn only_a_listener_outside_is_refused_and_it_gets_no_connection() {
    let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
    let outside = listen();
    let address = outside.local_addr().unwrap();
    assert_eq!(reason(|| TcpStream::connect(address)), format!("Some(Peer(\"{address}\"))"));
    outside.set_nonblocking(true).unwrap();
    assert!(outside.accept().is_err());
    assert_eq!(reason(|| TcpStream::connect(listen().local_addr().unwrap())), "None");

    let name = SocketAddr::from_abstract_name(format!("leasehold-{address}")).unwrap();
    assert_eq!(
        reason(|| (UnixListener::bind_addr(&name), UnixStream::connect_addr(&name))),
        "None"
    );
    let _outside = UnixListener::bind_addr(&name).unwrap();
    assert!(reason(|| UnixStream::connect_addr(&name)).contains("@leasehold-"));
}

/// Asserts that the clock does not jump during `body`, although a timer invites it to.
fn assert_no_jump(body: impl FnOnce(), meanwhile: impl FnOnce()) {
    let child = Child::traced(|| {
        let began = now(CLOCK_MONOTONIC);
        spawn(|| sleep(HOUR));
        body();
        (now(CLOCK_MONOTONIC) - began < HOUR).to_string()
    });
    meanwhile();
    assert_eq!(child.line(), "true");
}

#[test]
fn a_sleep_at_real_speed_takes_its_time() {
    let began = now(CLOCK_MONOTONIC);
    let pause = || {
        let _guard = RealSpeed::begin();
        sleep(Duration::from_millis(500));
    };
    assert_no_jump(pause, || ());
    assert!(has_taken(Duration::from_millis(400), began));
}

/// Sends a datagram from a child of the traced process, which may not connect to the outside. Returns what `then` says.
fn after_datagram(server: &UdpSocket, then: impl FnOnce(&UdpSocket) -> String) -> String {
    let child = Child::real(|| {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.send_to(b"?", server.local_addr().unwrap()).unwrap();
        then(&socket)
    });
    let mut line = String::new();
    BufReader::new(&child.output).read_line(&mut line).unwrap();
    line.trim().to_owned()
}

#[test]
fn the_clock_waits_for_an_answer_by_udp_however_that_is_awaited() {
    fn epoll_of(file: i32) -> i32 {
        let (epoll, event) = (call!(SYS_epoll_create1, 0), [EPOLLIN; 3]);
        call!(SYS_epoll_ctl, epoll, EPOLL_CTL_ADD, file, &raw const event);
        epoll as i32
    }
    fn await_epoll(epoll: i32) -> i64 {
        call!(SYS_epoll_wait, epoll, [0; 3].as_mut_ptr(), 1, HOUR.as_millis())
    }
    let waits: [fn(i32) -> i64; 5] = [
        |file| call!(SYS_recvfrom, file, [0_u8].as_mut_ptr(), 1, 0, 0, 0),
        |file| call!(SYS_poll, [-1, 0, file, POLLIN.into()].as_mut_ptr(), 2, HOUR.as_millis()),
        |file| {
            let mut set = [0_u8; 128];
            set[file as usize / 8] = 1 << (file % 8);
            call!(SYS_select, file + 1, &raw mut set, 0, 0, 0)
        },
        |file| await_epoll(epoll_of(file)),
        |file| await_epoll(epoll_of(epoll_of(file))),
    ];
    let server = UdpSocket::bind("127.0.0.1:0").unwrap();
    for wait in waits {
        assert_no_jump(
            || assert_eq!(after_datagram(&server, |it| wait(it.as_raw_fd()).to_string()), "1"),
            || {
                let (_, client) = server.recv_from(&mut [0]).unwrap();
                sleep(Duration::from_millis(200));
                server.send_to(b"!", client).unwrap();
            },
        );
    }
}

#[test]
fn only_a_socket_that_is_awaited_holds_the_clock_and_then_it_is_named() {
    let server = UdpSocket::bind("127.0.0.1:0").unwrap();
    let hindrances = |then: fn(&UdpSocket) -> String| {
        Child::traced(|| format!("{}{:?}", after_datagram(&server, then), hindrances())).line()
    };
    assert_eq!(hindrances(|_| (sleep(HOUR), String::new()).1), "[]");
    let named = hindrances(|socket| {
        socket.set_read_timeout(Some(Duration::from_secs(3))).unwrap();
        (socket.recv(&mut [0]), String::new()).1
    });
    assert_eq!(named, format!("[Peer(\"{}\")]", server.local_addr().unwrap()));
}

#[test]
fn the_clock_waits_for_the_lock_of_a_file() {
    let [ours, theirs] = [(); 2].map(|()| File::open("/proc/self/exe").unwrap());
    call!(SYS_flock, ours.as_raw_fd(), LOCK_EX);
    assert_no_jump(
        || assert_eq!(call!(SYS_flock, theirs.as_raw_fd(), LOCK_EX), 0),
        || {
            sleep(Duration::from_millis(500));
            call!(SYS_flock, ours.as_raw_fd(), LOCK_UN);
        },
    );
}

#[test]
fn the_clock_waits_for_a_thread_that_is_being_woken() {
    let naps = || {
        for _ in 0..3000 {
            spawn(|| sleep(Duration::from_millis(1))).join().unwrap();
        }
    };
    assert_no_jump(naps, || ());
}

#[test]
fn small_packets_do_not_wait_for_a_timer_of_the_kernel() {
    let talk = |mut stream: TcpStream, begins: bool| {
        stream.set_nodelay(false).unwrap();
        for round in 0..100 {
            if (round % 2 == 0) == begins {
                (0..2).for_each(|_| stream.write_all(b"x").unwrap());
            } else {
                stream.read_exact(&mut [0; 2]).unwrap();
            }
        }
    };
    let both = || {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        spawn(move || talk(listener.accept().unwrap().0, false));
        talk(client, true);
    };
    assert_no_jump(both, || ());
}

#[test]
fn the_clock_waits_for_output_on_its_way_through_a_terminal() {
    let echo = || {
        let mut master = File::options().read(true).write(true).open("/dev/ptmx").unwrap();
        unsafe { unlockpt(master.as_raw_fd()) };
        let other = call!(SYS_ioctl, master.as_raw_fd(), TIOCGPTPEER, O_RDWR | O_NOCTTY);
        let mut other = unsafe { File::from_raw_fd(other as i32) };
        watch_terminal(master.as_fd()).unwrap();
        let reader = spawn(move || {
            Vec::from_iter(
                (0..2000)
                    .map(|_| master.read_exact(&mut [0]).map(|()| now(CLOCK_MONOTONIC)).unwrap()),
            )
        });
        for _ in 0..2000 {
            other.write_all(b"x").unwrap();
            sleep(Duration::from_secs(1));
        }
        assert!(
            reader.join().unwrap().windows(2).all(|pair| (pair[1] - pair[0]).as_millis() > 500)
        );
    };
    assert_no_jump(echo, || ());
}

#[test]
fn no_process_outlives_the_tracer() {
    let tracer = Child::traced(|| {
        let orphan = Child::real(|| (call!(SYS_setsid) + call!(SYS_pause)).to_string());
        std::mem::ManuallyDrop::new(orphan).id.to_string()
    });
    let orphan: u32 = tracer.line().parse().unwrap();
    drop(tracer);
    assert!((0..1000).any(|_| {
        sleep(Duration::from_millis(10));
        matches!(state_of(orphan), None | Some('Z'))
    }));
}
