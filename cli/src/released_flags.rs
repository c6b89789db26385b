//! Every command, flag and named value of the releases db5fa1c, b36f5d9 and 0.1.1 to 0.1.6 must
//! still be accepted. Left out are the hidden commands that only the program itself calls.

use clap::Parser;
use clap::error::ErrorKind;

use crate::Cli;

/// The options of `sim`, `replay` and `shrink` that belong to a seed.
const SEED_OPTIONS: &str = "--profile calm --lifecycle sleep --extend touch --transport fifo \
    --nodes 9 --clients 64 --mutant no-drift";

/// The options of the commands that connect to the user's servers.
#[cfg(servers)]
const CONNECTION_OPTIONS: &str = "--node-timeout 1s --connect-timeout 3s --map-address a:1=b:2 \
    --map-address c=d --tls-ca ca.pem --tls-cert cert.pem --tls-key key.pem";

const LIBRARIES: &str =
    "leasehold go-redsync node-redlock rslock redis-py bsm-redislock redisson custom";

const CAUSES: &str = "taken_after_expiry deleted_by_anothers_release deleted_by_third_party \
    overwritten flushed restarted_empty evicted clock_jumped gone_early server_stalled \
    expired_nobody_holds renewal_after_own_release write_refused acquired_after_own_release \
    never_released long_hold deleted_by_late_cleanup renews_anothers_lock two_primaries \
    expires_despite_renewals no_ttl renewed_by_waiters unbalanced_reentry key_holds_data \
    blocked_by_older_key blocked_by_own_key release_refused contention";

/// What `test` looks for. It also reports the [`CAUSES`].
#[cfg(servers)]
const HAZARDS: &str = "renewal_after_own_release deleted_by_anothers_release \
    deleted_by_late_cleanup renews_anothers_lock works_after_refused_renewal works_after_expiry \
    works_after_pause renewer_dies expires_despite_renewals renewal_recreates_key \
    renewer_never_stops no_ttl blocked_by_own_key starts_after_expiry needs_script_cache \
    works_after_denial retries_without_pause fails_open needs_all_nodes waits_for_all_nodes";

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
fn the_commands_for_logs_and_descriptions_are_accepted() {
    accepts_each("diagnose", "- --example");
    accepts(
        "diagnose a.log b.log --key a* --key b? --allow evicted --allow flushed --html a.html \
         --description a.toml --library rslock --show-tokens --json",
    );
    accepts("init --library rslock a.toml --json");
    accepts("init --library rslock -");
    for verbose in ["-v", "--verbose"] {
        accepts(&format!("diagnose a.log {verbose}"));
        accepts(&format!("check {verbose} --save d --junit a.xml"));
        accepts(&format!(
            "check a.toml b.toml {verbose} --save d --junit a.xml --timeout 1m --memory 1 --json"
        ));
        accepts(&format!(
            "sim a.toml {verbose} --seeds 0..9 --for 30s --threads 2 --save d --junit a.xml --json"
        ));
    }
    accepts("check --libraries --write d --json");
    accepts("advise a.toml");
    accepts("advise a.toml --latency 1ms --pause 1s --pauses-per-hour 1 --max-hours 1 --json");
    accepts("replay a.trace --html a.html");
}

#[test]
fn the_commands_for_campaigns_and_shells_are_accepted() {
    accepts("check --scope ci --shard 1/4 --timeout 1m --json");
    accepts("sim --seeds 0..9 --shard 4/4 --junit a.xml --json");
    accepts("sim a.toml --seeds 0..9 --shard 4/4 --json");
    for merge in ["merge", "sim merge"] {
        accepts(&format!("{merge} a.json b.json --seeds 0..9 --save d --junit a.xml --json"));
        accepts_each(&format!("{merge} a.json --write"), "d --json");
    }
    accepts_each("completions", "bash elvish fish powershell zsh");
    accepts("man d");
}

#[cfg(servers)]
#[test]
fn the_options_of_b36f5d9_for_servers_are_accepted() {
    accepts("sim --client --seeds 0..9 --shard 1/2 --junit a.xml --json");
    accepts(&format!(
        "diagnose --node redis://a redis://b --node redis://c --for 1m --save d --save-values \
         --risk-eviction {CONNECTION_OPTIONS}"
    ));
    accepts(&format!(
        "doctor --node redis://a --prefix p --internal-prefix i: {CONNECTION_OPTIONS}"
    ));
    accepts(&format!(
        "run --node redis://a --key k --fenced --ordered-commands --internal-prefix i: \
         --min-hold 1s --max-hold 1m --stop-leftovers {CONNECTION_OPTIONS} -- true"
    ));
    accepts(&format!(
        "status --node redis://a --node redis://b --key k --max-ttl 30s --restart-guard \
         --fresh-servers --json {CONNECTION_OPTIONS}"
    ));
    accepts(&format!(
        "validate a.trace --node redis://a --node redis://b --prefix p --timeout 5s --json \
         {CONNECTION_OPTIONS}"
    ));
    for seeds in ["--seed 7", "--seeds 0..9"] {
        accepts(&format!(
            "fake {seeds} --nodes 1 --port 0 --fault reset --timeout 1m --allow evicted \
             --allow flushed --svg a.svg --junit a.xml --quiet --show-tokens --json -- ls -l"
        ));
    }
    CAUSES.split_whitespace().for_each(|cause| accepts(&format!("fake --allow {cause} -- true")));
}

#[test]
fn the_options_of_0_1_1_are_accepted() {
    accepts_each("explain", "--json no_ttl redis-py");
    accepts("explain lock already taken --json");
    accepts("diagnose a.log --allow evicted,flushed");
    accepts_each(
        "init --library",
        "redsync go-redsync/redsync github.com/go-redsync/redsync mike-marcacci/node-redlock \
         redis/redis-py redislock github.com/bsm/redislock home-made",
    );
    accepts_each("sim --for", "8S PT8S 5M 1h");
    // These are hidden, but `CHANGELOG.md` promises them.
    accepts_each("", "drift covers");
    accepts("drift --reports d");
    accepts("covers --reports d");
}

#[cfg(servers)]
#[test]
fn the_options_of_test_are_accepted() {
    let both = "--nodes 9 --work ^a(.) --allow no_ttl --allow fails_open,evicted --jobs 256 \
        --port 6379 --patience 35s --timeout 1m --save d --html a.html --junit a.xml --json \
        --quiet --keep-logs d";
    accepts("test -- true");
    accepts(&format!("test {both} --replay a.toml --server redis -v -- ls -l"));
    accepts(&format!(
        "test {both} --key a* --key b? --require all --require no_ttl,fails_open --explore 4 \
         --server valkey --verbose -- ls -l"
    ));
    for hazard in HAZARDS.split_whitespace() {
        accepts(&format!("test --allow {hazard} --require {hazard} -- true"));
    }
    CAUSES.split_whitespace().for_each(|cause| accepts(&format!("test --allow {cause} -- true")));
    accepts("test-logs d");
}

#[cfg(servers)]
#[test]
fn the_options_of_0_1_1_for_servers_are_accepted() {
    let nodes = "--node redis://a redis://b --node redis://c";
    accepts(&format!("doctor {nodes}"));
    accepts(&format!("status {nodes} --key k"));
    for option in ["--label a", "--no-label", "--repair", "--no-repair", "--no-restart-guard"] {
        accepts(&format!("run {nodes} --key k {option} -- true"));
    }
    accepts(
        "proxy --to redis://a rediss://b --to unix:///c --save d --key a* --key b? \
         --tls-ca ca.pem --tls-cert cert.pem --tls-key key.pem",
    );
    accepts("fake --key a* --key b? --allow evicted,flushed -- true");
    accepts("soak --report a.md");
}

#[test]
fn the_options_of_0_1_2_are_accepted() {
    accepts_each("explain", "- late_renewal");
    accepts("explain ERROR job 7 failed: lock already taken --json");
    accepts("diagnose a.log --allow crash_blocks_lock");
    accepts("replay 7 --description a.toml --property residue --save a --svg b --html c --json");
    accepts("shrink 7 --description a.toml --property residue --save a --svg b --json");
}

#[cfg(servers)]
#[test]
fn the_options_of_test_in_0_1_2_are_accepted() {
    accepts("test");
    accepts("test jobs worker --project a.toml --for 8s --json");
    accepts("test jobs --replay a.toml b.toml --replay d");
    accepts("test jobs --for 8s --allow no_ttl@cache:*,fails_open -- ls -l");
    let hazards = "two_holders,key_per_instance,key_left,crash_blocks_lock,release_fails_job";
    accepts(&format!("test --allow {hazards} --require {hazards} -- true"));
}

#[test]
fn the_options_of_0_1_3_are_accepted() {
    accepts_each("explain --code", "redis-py redis.asyncio ran_twice");
    accepts("explain job runs twice --json");
    accepts_each("replay 7 --description a.toml", "-v --verbose");
    accepts("replay a.trace --description a.toml --property residue --verbose");
}

#[cfg(servers)]
#[test]
fn the_options_of_test_in_0_1_3_are_accepted() {
    let options = "--verify ./check --once ^a(.) --setup ./reset --via A --via B --other ./refund \
        --serve ./server --lose-lock --allow-server DATABASE_URL --allow-server localhost:5432 \
        --allow-server localhost --master-name main";
    accepts(&format!("test {options} -- ls -l"));
    accepts(&format!("test jobs {options} --replay a.toml --json"));
    let hazards = "read_before_lock,verify_failed,ran_twice";
    accepts(&format!("test --allow {hazards} --require {hazards} -- true"));
}

#[test]
fn the_options_of_0_1_4_are_accepted() {
    accepts("diagnose a.log --allow freed_by_inner_release");
    for line in ["leasehold --help-all", "leasehold check --help-all"] {
        let answer = crate::command().try_get_matches_from(line.split(' ')).unwrap_err();
        assert_eq!(answer.kind(), ErrorKind::DisplayHelp, "{line}");
    }
}

#[cfg(servers)]
#[test]
fn the_options_of_test_in_0_1_4_are_accepted() {
    let both =
        "--verify ./check --via A --description a.toml --fail-requests --fail-fast --all-holds";
    for options in ["--crash --copies 4", "--worker ./worker --serve ./server --copies 2"] {
        accepts(&format!("test {both} {options} -- ls -l"));
        accepts(&format!("test jobs {both} {options} --replay a.toml --json"));
    }
    accepts("test --allow lock_order_deadlock,fails_after_waiting,freed_by_inner_release -- true");
}

#[test]
fn the_options_of_0_1_5_are_accepted() {
    accepts_each("sim", "-v --verbose");
    accepts("replay folder --description a.toml --timeout 10m --json");
    accepts("replay 7 --description a.toml --property released_by_failed_renewal --timeout 1s");
    accepts_each("replay 7 --property", "never_recovers recovers_late waits_for_all_nodes");
    accepts_each(
        "diagnose a.log --allow",
        "never_recovers no_winner key_left released_by_failed_renewal",
    );
}

#[cfg(servers)]
#[test]
fn the_options_for_programs_in_0_1_5_are_accepted() {
    accepts("init -- true");
    accepts(
        "init a.toml --library redis-py --for 8s --nodes 3 --work ^a --key orders:* --setup ./reset \
         --allow-server A --allow-server localhost:5432 --master-name main --jobs 1 --port 6380 \
         --patience 3s --timeout 1m --server valkey --quiet --json -- ls -l",
    );
    accepts(
        "test --serve ./server --worker ./worker --verify ./check --instances 1 --crash -- true",
    );
    accepts("test --allow never_recovers --require never_recovers -- true");
}

#[test]
fn the_options_of_0_1_6_are_accepted() {
    accepts_each("replay --junit a.xml", "a.trace folder 7");
    accepts("replay 7 --description a.toml --junit a.xml --json");
}

#[cfg(servers)]
#[test]
fn the_options_of_0_1_6_for_servers_are_accepted() {
    accepts_each("test --virtual-time", "jobs --json");
    accepts("test --virtual-time --replay a.toml --key orders:* -- ls -l");
    accepts("init a.toml --virtual-time -- ls -l");
    accepts("validate 7 --description a.toml --property two_holders --junit a.xml --json");
    accepts_each("validate a.trace folder --junit a.xml", "-v --verbose");
}

#[test]
fn the_named_values_are_accepted() {
    accepts_each(
        "check --scope",
        "quick ci nightly hazards exclusion faults slips restart reset pause pooled repair library \
         renewal pairs sizes failover fencing handover combined",
    );
    accepts_each("init --library", LIBRARIES);
    accepts_each("diagnose a.log --description a.toml --library", LIBRARIES);
    accepts_each("diagnose a.log --allow", CAUSES);
    accepts_each("check --sweep", "drift restart timeout topologies");
    accepts_each(
        "sim --profile",
        "calm swarm hostile drift restart repair contention delay loss partition reset crash \
         amnesia freeze pause suspend stall jump resend scripts cancel overlap refusal handover",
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
             refused-kill-is-done renews-twice extend-adds-ttl release-without-limit \
             hand-over-undrained believes-after-hand-over release-after-hand-over adopt-on-trust \
             adopt-any-value adopt-recreates",
        );
    }
}

#[test]
fn the_names_of_properties_are_accepted() {
    let names = "window exclusion, validity is backed, continuity, no renewal after stop, \
        order at the node, nothing reported after, no orphan, no zombie, no leftover, residue, \
        own keys only, true cause, no stray message, loss is told in time, bounded release, \
        bounded acquire, owed releases are sent, failed renewals are retried, reports are true, \
        room for messages, stop ends, bounded stop, no revival, contract, validity is claimed, \
        closed nodes stay empty, quiet hand-over, adopted once, succession, work exclusion, \
        timely grant, calls end";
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
