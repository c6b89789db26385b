//! The servers have what lock libraries need beyond `SET NX` and scripts.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use std::net::SocketAddr;

use leasehold_fake::Servers;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Sends commands, separated by `; `, to a new server. Returns the replies in one line.
fn ask(commands: &str) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let servers = Servers::start(&[SocketAddr::from(([127, 0, 0, 1], 0))], 0).await.unwrap();
        let mut stream = TcpStream::connect(servers.addresses()[0]).await.unwrap();
        let request = format!("{commands}; QUIT; ").replace("; ", "\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut replies = String::new();
        stream.read_to_string(&mut replies).await.unwrap();
        replies.strip_suffix("\r\n+OK\r\n").unwrap().replace("\r\n", " ")
    })
}

#[test]
fn locks_need_no_scripts() {
    assert_eq!(ask("SET k a; SET k a IFEQ b; SET k a IFEQ a PX 60000"), "+OK $-1 +OK");
    assert_eq!(ask("SET k a; DELEX k IFEQ b; DELEX k IFEQ a"), "+OK :0 :1");
    assert_eq!(ask("SET k a; DELIFEQ k b; DELIFEQ k a"), "+OK :0 :1");
}

#[test]
fn a_blocking_pop_times_out_without_other_traffic() {
    assert_eq!(ask("BLPOP signal 0.01; PING"), "*-1 +PONG");
}

#[test]
fn info_says_that_there_is_no_cluster() {
    assert!(ask("INFO").contains(" cluster_enabled:0 "));
}
