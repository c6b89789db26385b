//! The README's seeded test, and the failure that the README shows for it.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use leasehold::testing::{Seeds, simulate};
use redis::AsyncTypedCommands;

fn no_money_vanishes() {
    simulate(Seeds::new(0..100), |sim| async move {
        sim.process(|process| async move {
            let mut data = process.redis().await;
            let transfer = async |_lease| {
                data.decr("ann", 10).await?;
                data.incr("bob", 10).await
            };
            Ok(process.client().with_lock("ledger", transfer).await)
        });
        sim.finished().await;
        let mut data = sim.redis().await;
        assert_eq!(data.exists("ann").await?, data.exists("bob").await?, "half a transfer");
        Ok(())
    });
}

#[test]
fn the_readme_shows_this_test_and_its_failure() {
    let readme = include_str!("../../README.md").replace("\r\n", "\n");
    let source = include_str!("readme.rs").replace("\r\n", "\n");
    let blocks = Vec::from_iter(readme.split("```").skip(1).step_by(2));
    let place = blocks.iter().position(|block| block.contains("fn no_money_vanishes")).unwrap();
    let code = blocks[place].split_once('\n').unwrap().1.replace("#[test]\n", "");
    assert!(source.contains(&code), "{code}");

    let panic = std::panic::catch_unwind(no_money_vanishes).unwrap_err();
    let report = panic.downcast::<String>().unwrap();
    let shown = blocks[place + 1].split_once("$ cargo test\n").unwrap().1;
    for excerpt in shown.split("…\n") {
        assert!(report.contains(excerpt), "{excerpt}\nis not in\n{report}");
    }
}
