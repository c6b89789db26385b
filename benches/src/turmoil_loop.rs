//! The baseline of the simulator: a similar workload on turmoil, which simulates hosts that run
//! real async code. Three clients acquire, renew and release leases on five nodes. Each message is
//! a datagram with a round number. There is no lock protocol, and there are no properties.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use tokio::time::{sleep, timeout};
use turmoil::net::UdpSocket;

const CLIENTS: usize = 3;
const NODES: usize = 5;
const QUORUM: usize = 3;
const PORT: u16 = 6379;

/// The timing of the clients.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The time between two rounds of one lease.
    pub renew_every: Duration,
    /// The number of renewals of a lease.
    pub renewals: usize,
    /// The time between two leases.
    pub idle: Duration,
    /// How long a client waits for a quorum.
    pub node_timeout: Duration,
}

impl Timing {
    /// Similar to the simulator: leases last for seconds, with little traffic.
    pub const LEASES: Timing = Timing {
        renew_every: Duration::from_millis(3_300),
        renewals: 2,
        idle: Duration::from_millis(1_000),
        node_timeout: Duration::from_millis(500),
    };
    /// Each round follows immediately.
    pub const DENSE: Timing = Timing {
        renew_every: Duration::ZERO,
        renewals: 1_000,
        idle: Duration::ZERO,
        node_timeout: Duration::from_millis(10),
    };
}

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Simulates `virtual_time` and returns the number of received messages.
///
/// # Panics
/// If turmoil reports that a host has failed.
pub fn turmoil_loop(timing: Timing, virtual_time: Duration) -> usize {
    let received = std::rc::Rc::new(std::cell::Cell::new(0_usize));
    let mut sim = turmoil::Builder::new()
        .rng_seed(1)
        .tick_duration(Duration::from_millis(1))
        .min_message_latency(Duration::from_micros(100))
        .max_message_latency(Duration::from_millis(2))
        .simulation_duration(virtual_time * 2)
        .enable_tokio_io()
        .build();
    for node in 0..NODES {
        let received = received.clone();
        sim.host(format!("node{node}"), move || serve(received.clone()));
    }
    for client in 0..CLIENTS {
        sim.client(format!("client{client}"), lease(timing, virtual_time, received.clone()));
    }
    sim.run().expect("no host fails");
    received.get()
}

type Counter = std::rc::Rc<std::cell::Cell<usize>>;

async fn socket() -> std::io::Result<UdpSocket> {
    UdpSocket::bind((IpAddr::from(Ipv4Addr::UNSPECIFIED), PORT)).await
}

async fn serve(received: Counter) -> Outcome {
    let socket = socket().await?;
    let mut word = [0; 8];
    loop {
        let (_, from) = socket.recv_from(&mut word).await?;
        received.set(received.get() + 1);
        let _ = socket.send_to(&word, from).await?;
    }
}

async fn lease(timing: Timing, virtual_time: Duration, received: Counter) -> Outcome {
    let socket = socket().await?;
    let mut number = 0;
    while turmoil::elapsed() < virtual_time {
        for _ in 0..=timing.renewals {
            number += 1;
            round(&socket, number, timing, &received).await?;
            sleep(timing.renew_every).await;
        }
        number += 1;
        round(&socket, number, timing, &received).await?;
        sleep(timing.idle).await;
    }
    Ok(())
}

/// Sends a datagram to every node and waits for a quorum of answers. Late answers to earlier rounds
/// count as received messages, but not for the quorum.
async fn round(socket: &UdpSocket, number: u64, timing: Timing, received: &Counter) -> Outcome {
    for node in 0..NODES {
        let _ = socket.send_to(&number.to_le_bytes(), (format!("node{node}"), PORT)).await?;
    }
    let quorum = async {
        let (mut answers, mut word) = (0, [0; 8]);
        while answers < QUORUM {
            let _ = socket.recv_from(&mut word).await?;
            received.set(received.get() + 1);
            answers += usize::from(u64::from_le_bytes(word) == number);
        }
        Ok::<(), std::io::Error>(())
    };
    // After a timeout the client simply continues with the next round.
    if let Ok(answered) = timeout(timing.node_timeout, quorum).await {
        answered?;
    }
    Ok(())
}
