//! Checks that a seed always gives the same steps, whatever the number of threads.

use std::ops::Range;

use leasehold_sim::{MergeError, Options, Profile, Results, campaign, record, simulate};
use leasehold_world::Lifecycle;

use crate::every_option;

#[test]
#[ignore = "slow"]
fn the_same_seed_gives_the_same_run() {
    for options in every_option() {
        for seed in 0..40 {
            let (first, second) = (simulate(seed, &options), simulate(seed, &options));
            assert_eq!(first, second);
            let (recorded, trace) = record(seed, &options);
            assert_eq!(first, recorded);
            assert!(trace.steps.len() <= first.steps as usize);
        }
    }
}

/// Checks the library's protocol, and one lifecycle of go-redsync.
#[test]
#[ignore = "slow"]
fn the_digests_of_every_profile_are_fixed() {
    let digest = |profile: Profile, lifecycle: Lifecycle| {
        let options = Options { profile, lifecycle, ..Options::default() };
        campaign(0..60, &options, 1, &|_| true).digest
    };
    let digests: Vec<(&str, u64, u64)> = Profile::all()
        .map(|profile| {
            let of = |lifecycle| digest(profile, lifecycle);
            (profile.name(), of(Lifecycle::Joined), of(Lifecycle::Detached))
        })
        .collect();
    assert_eq!(digests, DIGESTS);
}

/// Only an intended change to the protocol, the world or the simulator may alter these.
const DIGESTS: [(&str, u64, u64); 24] = [
    ("calm", 0xd65081333b37b2d8, 0xdde7d32a7af239d7),
    ("swarm", 0xc8f74a4d6a178b8e, 0xdc9c0062e5f1f81f),
    ("hostile", 0x54f5223d3fbd616c, 0x13a779b2fdb88095),
    ("drift", 0x397dc4887b8c63c2, 0x46fcf67f7d3cc4bb),
    ("restart", 0x3bf81c37eb64ecbf, 0x475a297f26d642b0),
    ("repair", 0xce689769badbb6f6, 0x475a297f26d642b0),
    ("contention", 0xec5ddfade48bd58b, 0xa92551a99054616d),
    ("handover", 0xb7bb3d3145db9c1b, 0x72a34be50fe9a245),
    ("delay", 0x751aa7b4e04f8999, 0x750dcb4398042075),
    ("loss", 0x5b1c70dea69b47fd, 0x5d06955053233ef7),
    ("partition", 0x8096c26782182e4c, 0xe2ede15f9a6ad758),
    ("reset", 0xb1ab3548b6988157, 0x699e308b71859f09),
    ("crash", 0xd4c8e9b2a707bd53, 0x4b05872167e09163),
    ("amnesia", 0x6e9456a8c687222d, 0x1f7c86b8bb5bcec9),
    ("freeze", 0x8c5f001f90a6fdc8, 0x403ada39d6837811),
    ("pause", 0x1dcc95bd0a37d31b, 0xaa9d176de5b0193b),
    ("suspend", 0x3b9239981c4ca040, 0x396eb9dfef73f5a6),
    ("stall", 0xd65081333b37b2d8, 0x17de78c4ab027a73),
    ("jump", 0xc2faec92c5ff2fde, 0xb0e34d6ede365266),
    ("resend", 0x3bfd642e142b0e17, 0x6776ebb1ca3d7349),
    ("scripts", 0x8cfcf65483d0a2e0, 0x1e55fc4c65153d7b),
    ("cancelled_acquisition", 0xccf5b29e32642c9d, 0xdde7d32a7af239d7),
    ("overlap", 0xd65081333b37b2d8, 0x4f220b11f006f56c),
    ("refusal", 0x623fb5b3135dcee6, 0xe268cf8631fae4f4),
];

fn detached() -> Options {
    Options { lifecycle: Lifecycle::Detached, ..Options::default() }
}

fn run(seeds: Range<u64>, threads: usize) -> Results {
    campaign(seeds, &detached(), threads, &|_| true)
}

#[test]
#[ignore = "slow"]
fn the_number_of_threads_does_not_change_the_results() {
    let (one, two) = (run(100..733, 1), run(100..733, 2));
    assert_eq!(one, two);
    assert_eq!((one.runs(), one.seeds.clone()), (633, 100..733));
    let hashes = (100..733).map(|seed| simulate(seed, &detached()).hash);
    let sum = hashes.fold(0, u64::wrapping_add);
    assert_eq!(one.digest, sum);
}

#[test]
fn a_stopped_campaign_has_the_results_of_its_first_seeds() {
    let options = Options::default();
    let stopped = campaign(0..100_000, &options, 2, &|_| false);
    assert!(stopped.runs() > 0 && stopped.runs() < 1_000, "{:?}", stopped.seeds);
    assert_eq!(campaign(stopped.seeds.clone(), &options, 1, &|_| true), stopped);
}

#[test]
fn merged_results_are_those_of_one_campaign() {
    let results = [run(100..300, 2), run(300..301, 1), run(301..733, 2)];
    let [first, second, third] = results.map(|results| {
        let json = serde_json::to_string(&results).unwrap();
        serde_json::from_str::<Results>(&json).unwrap()
    });
    let merged = first.clone().merge(&second).and_then(|sum| sum.merge(&third));
    assert_eq!(merged, Ok(run(100..733, 1)));
    assert!(matches!(first.clone().merge(&first), Err(MergeError::NotAdjacent { .. })));
    let with_gap = first.clone().merge(&third).unwrap();
    assert_eq!((with_gap.runs(), with_gap.seeds, with_gap.skipped), (632, 100..733, 1));
    let other = campaign(300..301, &Options::default(), 1, &|_| true);
    assert!(matches!(first.merge(&other), Err(MergeError::Different { .. })));
}

#[test]
fn every_size_is_simulated() {
    for nodes in 1..=9 {
        for clients in [1, 2, 3, 4, 17, 64] {
            let options =
                Options { nodes: Some(nodes), clients: Some(clients), ..Options::default() };
            let outcome = simulate(7, &options);
            assert_eq!(outcome.settings.nodes, nodes);
            let active = outcome.settings.roles.iter().filter(|role| role.starts > 0).count();
            assert_eq!(active, usize::from(clients));
            assert!(outcome.steps > 1);
        }
    }
}
