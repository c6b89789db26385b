//! Every command, flag and named value of release 0.1.0 must still be accepted.

use clap::Parser;
use clap::error::ErrorKind;

use crate::Cli;

/// The options of `sim`, `replay` and `shrink` that belong to a seed.
const SEED_OPTIONS: &str = "--profile calm --lifecycle sleep --extend touch --transport fifo \
    --nodes 9 --clients 64 --mutant no-drift";

fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(["leasehold"].into_iter().chain(line.split_whitespace()))
}

fn accepts(line: &str) {
    parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
}

fn accepts_each(start: &str, values: &str) {
    values.split_whitespace().for_each(|value| accepts(&format!("{start} {value}")));
}

#[test]
fn the_commands_for_the_model_are_accepted() {
    accepts_each("", "check explore sim");
    accepts(
        "check --scope ci --lifecycle joined --extend touch --transport fifo --clients 3 --nodes 5 \
         --ttl 60 --mutant no-drift --timeout 10m --case-timeout 30s --memory 20 --expected e.json \
         --write --json",
    );
    for search in ["--mutants", "--settings s.json"] {
        accepts(&format!("check {search} --timeout 1m --case-timeout 1s --memory 1 --write d"));
    }
    accepts("check --sweep drift --timeout 1m --write d --json");
    accepts("conform a.jsonl folder --json");
    accepts("explore --nodes 5 --address 127.0.0.1:3000");
    accepts(&format!("sim {SEED_OPTIONS} --seeds 0..9 --for 30s --threads 2 --save d --json"));
    accepts("sim merge a.json b.json --save d --json");
    for command in ["replay", "shrink", "shrink --attempts 9"] {
        accepts(&format!("{command} 7 {SEED_OPTIONS} --property residue"));
        accepts(&format!("{command} a.trace --save b.trace --svg b.svg --json"));
    }
    accepts("advise --ttl 10s --latency 1ms,5ms,20ms");
    accepts(
        "advise --ttl 10s --renew-every 3s --node-timeout 500ms --nodes 5 --latency 1ms,5ms,20ms \
         --loss-ppm 100 --pause 10ms,1s,2s --pauses-per-hour 0.5 --target-loss-per-day 0.1 \
         --max-hours 10 --seed 7 --json",
    );
}

#[cfg(servers)]
#[test]
fn the_commands_for_servers_are_accepted() {
    accepts_each("", "validate fake soak");
    accepts("sim --client --seeds 0..9 --for 30s --threads 2 --save d --json");
    accepts("replay --client 7 --save plan.json --json");
    accepts("shrink --client 7 --save plan.json --attempts 9 --json");
    accepts_each("validate a.trace b.trace --json --server", "redis valkey");
    accepts("validate --from reports --server redis --write");
    accepts("validate --libraries --trial 10s --interop a --built b --write d --json");
    accepts("doctor --node redis://a");
    accepts_each(
        "doctor --node redis://a --node unix:///b --ttl 500ms --max-ttl 2m --replicas 1 \
         --node-timeout 50ms --drift-ppm 100 --for 3s --timeout 1s --key k --json",
        "--restart-guard --no-restart-guard",
    );
    let faults = "--fault reset --fault drop --seed 7 --for 1m --quiet --json";
    accepts(&format!("fake --nodes 1 --port 0 --svg a.svg {faults}"));
    accepts("proxy --to redis://a");
    accepts(&format!("proxy --to redis://a --listen 127.0.0.1:0 {faults}"));
    accepts("run --node redis://a --key k -- true");
    for wait in ["--wait", "--no-wait", "--timeout 1s"] {
        accepts(&format!(
            "run --node redis://a --node redis://b --key k --ttl 10s --max-ttl 30s --restart-guard \
             --replicas 1 --fresh-servers {wait} --grace 1s --fenced -- ls -l"
        ));
    }
    accepts_each("soak --for 10m --seed 7 --valkey --fast-clocks --save d --write", "d --json");
}

#[test]
fn the_named_values_are_accepted() {
    accepts_each(
        "check --scope",
        "quick ci nightly hazards exclusion faults slips restart reset pause pooled repair library \
         renewal pairs sizes",
    );
    accepts_each("check --sweep", "drift restart timeout topologies");
    accepts_each(
        "sim --profile",
        "calm swarm hostile drift restart repair contention delay loss partition reset crash \
         amnesia freeze pause suspend stall jump resend scripts cancel overlap refusal",
    );
    for command in ["check", "explore", "sim", "replay 7", "shrink 7"] {
        accepts_each(&format!("{command} --lifecycle"), "detached sleep double_check joined");
        accepts_each(&format!("{command} --extend"), "touch touch_or_set");
        accepts_each(&format!("{command} --transport"), "fifo pooled");
        accepts_each(
            &format!("{command} --mutant"),
            "quorum-less-one quorum-half no-drift from-first-answer from-round-end believes-at-end \
             extend-after-expiry loss-told-late missing-is-foreign foreign-is-granted \
             late-answers-count silence-is-no renew-while-stopping no-kill-after-reset \
             release-before-drain release-any-value extend-any-value extend-recreates \
             guard-own-ttl deny-without-release stop-without-release release-only-once \
             released-too-early unsettled-is-empty acquired-too-late no-retry-after-failure \
             refused-kill-is-done renews-twice extend-adds-ttl release-without-limit",
        );
    }
}

#[test]
fn the_names_of_properties_are_accepted() {
    let names = "window exclusion, validity is backed, continuity, no renewal after stop, \
        order at the node, nothing reported after, no orphan, no zombie, no leftover, residue, \
        own keys only, true cause, no stray message, loss is told in time, bounded release, \
        bounded acquire, owed releases are sent, failed renewals are retried, reports are true, \
        room for messages";
    for name in names.split(", ") {
        Cli::try_parse_from(["leasehold", "replay", "7", "--property", name]).unwrap();
    }
}

#[test]
fn help_and_version_are_shown() {
    for line in ["-h", "--help", "help", "help sim", "check -h"] {
        assert_eq!(parse(line).unwrap_err().kind(), ErrorKind::DisplayHelp, "{line}");
    }
    for line in ["-V", "--version"] {
        assert_eq!(parse(line).unwrap_err().kind(), ErrorKind::DisplayVersion, "{line}");
    }
}
