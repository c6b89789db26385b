//! The options of `leasehold run` for keys, time limits and TLS.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Command;

use leasehold_tests::tls::{TlsServer, sign_certificate};
use leasehold_tests::{binary, servers};

use crate::run::{Job, end, finish, one_line, run};

#[test]
fn a_nested_run_is_refused_only_for_the_same_lock() {
    let servers = servers(2);
    let binary = binary();
    let nested = |locks: &[(usize, &str)]| {
        let mut outer = run(&servers[..1], &[], &[]);
        for (server, key) in locks {
            outer.arg(&binary).args(["run", "--fresh-servers", "--timeout", "10s", "--key", key]);
            outer.args(["--node", &servers[*server].url(), "--"]);
        }
        outer.arg("true");
        finish(outer)
    };
    assert_eq!(nested(&[(0, "other"), (1, "k")]), (0, String::new()));
    let (code, stderr) = nested(&[(0, "other"), (0, "k")]);
    assert!(code == 73 && one_line(&stderr).contains("started this one"), "{stderr}");
}

#[test]
#[ignore = "slow"]
fn a_denied_run_names_the_holder_by_its_label() {
    let servers = servers(1);
    for options in [&[][..], &["--label", "nightly backup"], &["--no-label"]] {
        let job = Job::new();
        let holder = run(&servers, options, &job.command()).spawn().unwrap();
        job.started();
        let (code, stderr) =
            finish(run(&servers, &["--no-wait", "--node-timeout", "2s"], &["true"]));
        let label =
            one_line(&stderr).split_once(" of \"").and_then(|(_, rest)| rest.split('"').next());
        let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let is_expected = match options {
            [] => label.is_some_and(|label| {
                label.starts_with(&host.trim().chars().take(40).collect::<String>())
                    && label.ends_with(&format!(" pid {}", holder.id()))
            }),
            [_, text] => label == Some(text),
            _ => label.is_none(),
        };
        assert!(code == 73 && is_expected, "{options:?}: {stderr}");
        job.finish();
        assert_eq!(end(holder).0, 7);
    }
    for (label, rule) in [("", "empty"), ("a\x1b[2J", "U+001B"), (&"a".repeat(65), "64 bytes")] {
        let (code, stderr) = finish(run(&servers, &["--label", label], &["true"]));
        assert!(code == 2 && one_line(&stderr).contains(rule), "{stderr}");
    }
}

#[test]
fn an_empty_key_is_refused() {
    let servers = servers(1);
    let mut run = Command::new(binary());
    run.args(["run", "--node", &servers[0].url(), "--key", "", "--", "true"]);
    let (code, stderr) = finish(run);
    assert!(code == 2 && stderr.contains("must not be empty"), "{stderr}");
}

#[test]
fn the_timeout_covers_connecting() {
    let servers = servers(1);
    servers[0].pause();
    let short = ["--timeout", "200ms", "--connect-timeout", "1h"];
    assert_eq!(finish(run(&servers, &short, &["true"])).0, 69);

    let long = ["--timeout", "1h", "--connect-timeout", "1s"];
    let mut waiting = run(&servers, &long, &["true"]).spawn().unwrap();
    let line = BufReader::new(waiting.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    servers[0].resume();
    assert!(waiting.wait().unwrap().success() && line.contains("waiting: 0 of 1"), "{line}");

    servers[0].query::<()>(&["CONFIG", "SET", "requirepass", "secret"]);
    let (code, stderr) = finish(run(&servers, &long, &["true"]));
    assert!(code == 69 && stderr.contains("NOAUTH"), "{stderr}");
}

#[test]
fn a_longer_node_timeout_waits_for_a_slow_server() {
    let servers = servers(1);
    servers[0].query::<()>(&["CLIENT", "PAUSE", "1500", "WRITE"]);
    let options = ["--no-wait", "--ttl", "30s", "--node-timeout", "7s", "--connect-timeout", "30s"];
    assert_eq!(finish(run(&servers, &options, &["true"])), (0, String::new()));
}

#[test]
fn the_command_is_stopped_at_the_maximum_hold_time() {
    let servers = servers(1);
    let (code, stderr) = finish(run(&servers, &["--max-hold", "2s"], &["sleep", "60"]));
    let names_cause = stderr.contains("--max-hold 2s") || stderr.contains("maximum hold time");
    assert!(code == 75 && names_cause, "{stderr}");
    let (code, stderr) = finish(run(&servers, &["--max-hold", "1s", "--grace", "1s"], &["true"]));
    assert!(code == 2 && stderr.contains("a longer --max-hold"), "{stderr}");
}

#[test]
#[ignore = "slow"]
fn tls_files_are_used_and_errors_name_their_options() {
    let server = TlsServer::start(true);
    let directory = tempfile::tempdir().unwrap();
    let (certificate, key) = sign_certificate(&server.authority);
    for (name, text) in [
        ("ca", server.authority.pem()),
        ("cert", certificate.pem()),
        ("key", key.serialize_pem()),
        ("other", sign_certificate(&server.authority).1.serialize_pem()),
    ] {
        fs::write(directory.path().join(name), text).unwrap();
    }
    let expect = |url: &str, options: &str, expected: i32, message: &str| {
        let options: Vec<&str> = options.split_whitespace().chain(["--node", url]).collect();
        let mut run = run(&[], &options, &["true"]);
        run.current_dir(&directory);
        let (code, stderr) = finish(run);
        assert!(code == expected && stderr.contains(message), "{options:?}: {code} {stderr}");
    };
    let url = server.url();
    expect(&url, "--tls-ca ca --tls-cert cert --tls-key key", 0, "");
    expect(&url, "--tls-ca ca", 69, "--tls-cert");
    expect(&url, "--tls-ca cert", 69, "--tls-ca");
    expect(&url.replace("rediss", "redis"), "", 69, "TLS");
    expect(&url, "--tls-ca missing", 2, "--tls-ca missing");
    expect(&url, "--tls-ca key", 2, "with certificates");
    expect(&url, "--tls-cert cert", 2, "--tls-key");
    expect(&url, "--tls-ca ca --tls-cert cert --tls-key other", 2, "belongs to");
    expect(&server.server.url(), "--tls-ca ca", 2, "rediss://");
}

#[test]
fn servers_that_have_just_started_count_without_the_restart_guard() {
    let servers = servers(3);
    let nodes = leasehold_tests::urls(&servers).join(" --node ");
    let line = format!("run --node {nodes} --key k --no-wait");
    let files = crate::files::Files::new();
    assert_ne!(files.run(&format!("{line} --max-ttl 2m -- true")).code, 0);
    let ended = files.run(&format!("{line} --no-restart-guard -- echo ran"));
    assert_eq!((ended.code, ended.stdout.as_str()), (0, "ran\n"), "{ended:?}");
}
