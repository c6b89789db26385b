//! Hiding the texts of scripts never improves a verdict.

use std::collections::BTreeSet;

use leasehold_history::{Options, Severity};
use proptest::prelude::*;

use super::node::Style;
use super::run::Run;
use super::{is_true, texts};

/// The text of the script that the simulated logs call `name`.
fn script(style: Style, name: &str) -> String {
    let is_own = "redis.call('get',KEYS[1])==ARGV[1]";
    let is_free = "redis.call('exists',KEYS[1])==0";
    let set = "redis.call('set',KEYS[1],ARGV[1],'px',ARGV[2])";
    let expire = "redis.call('pexpire',KEYS[1],ARGV[2])";
    match (name, style) {
        ("u", _) => format!("if {is_own} then return redis.call('del',KEYS[1]) end return 0"),
        ("a", Style::OneScript) => {
            format!("if {is_free} and ARGV[3]=='yes' or {is_own} then return {set} end")
        }
        ("a", _) => format!("if {is_free} then return {set} end"),
        (_, Style::Scripts) => format!("if {is_own} then return {set} end"),
        (_, Style::Restoring) => {
            format!(
                "local v=redis.call('get',KEYS[1]) if not v then return {set} elseif v==ARGV[1] then return {expire} end"
            )
        }
        _ => format!("if {is_own} then return {expire} end return 0"),
    }
}

/// The leases with an error that is true, and those with one that is not.
fn errors(run: &Run, shows_texts: bool) -> [BTreeSet<String>; 2] {
    let mut logs = texts(run);
    for log in &mut logs {
        for name in ["a", "r", "u"] {
            let text = script(run.style, name);
            let digest = sha1_smol::Sha1::from(&text).digest();
            let call = format!("\"EVALSHA\" \"{name}\"");
            let first = if shows_texts {
                format!("\"EVAL\" \"{text}\"")
            } else {
                format!("\"EVALSHA\" \"{digest}\"")
            };
            *log =
                log.replacen(&call, &first, 1).replace(&call, &format!("\"EVALSHA\" \"{digest}\""));
        }
    }
    let report = crate::read(&logs, Options { leases: usize::MAX, ..Options::default() });
    let mut errors = [BTreeSet::new(), BTreeSet::new()];
    for incident in report.leases.iter().flat_map(|lease| &lease.incidents) {
        let lease = run
            .leases
            .iter()
            .find(|lease| lease.token.as_bytes() == incident.token.reveal())
            .unwrap();
        if incident.cause.severity() == Severity::Error {
            let has_failed = lease.is_lost || is_true(run, lease, incident);
            errors[usize::from(!has_failed)].insert(lease.token.clone());
        }
    }
    errors
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(36), ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn hiding_the_texts_of_scripts_never_improves_a_verdict(seed: u64, has_faults: bool) {
        let run = Run::simulate(seed, has_faults);
        let ([right, wrong], [right_if_hidden, wrong_if_hidden]) = (errors(&run, true), errors(&run, false));
        prop_assert!(right.is_superset(&right_if_hidden), "{:?}", right_if_hidden.difference(&right));
        prop_assert!(wrong.is_subset(&wrong_if_hidden), "{:?}", wrong.difference(&wrong_if_hidden));
    }
}
