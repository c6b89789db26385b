//! What a report tells about the keys of other locks.

use redis::AsyncCommands;

use super::*;

/// The lines of the story, without their times.
fn story(report: &str) -> Vec<&str> {
    let story = report.split("\n\n").find(|part| part.starts_with("The last events")).unwrap();
    story.lines().skip(1).map(|line| line.split_once(" s: ").unwrap().1).collect()
}

#[test]
fn the_story_says_who_stored_extended_and_deleted_whose_key() {
    let result = check(seeds(1), None, |sim| async move {
        let stale = sim.process(|process| async move {
            let mut data = process.redis().await;
            let () = data.pset_ex("lock", "a", 100).await?;
            sleep(ms(600)).await;
            let () = data.pexpire("lock", 900).await?;
            Ok(data.del::<_, ()>("lock").await?)
        });
        sim.process(|process| async move {
            sleep(ms(300)).await;
            Ok(process.redis().await.pset_ex::<_, _, ()>("lock", "b", 900).await?)
        });
        stale.await?;
        Err("the end".into())
    });
    let report = result.unwrap_err().to_string();
    let expected = [
        "process 0 runs PSETEX lock 100 a -> OK (stores the key)",
        "process 0 has not renewed lock in time: the key has EXPIRED",
        "process 1 runs PSETEX lock 900 b -> OK (stores the key)",
        "process 0 runs PEXPIRE lock 900 -> 1 (EXTENDS the key that process 1 stored at 0.3",
        "process 0 runs DEL lock -> 1 (DELETES the key that process 1 stored at 0.3",
    ];
    let story = story(&report);
    assert_eq!(story.len(), expected.len(), "{report}");
    assert!(story.iter().zip(expected).all(|(line, start)| line.starts_with(start)), "{report}");
}

#[test]
fn polls_are_folded_whatever_their_reply() {
    let report = alone(seeds(1), |process| async move {
        let mut data = process.redis().await;
        let () = data.set_ex("lock", "first", 60).await?;
        for number in 0..200 {
            let _: bool = data.set_nx("lock", number).await?;
            let _: i64 = data.pttl("lock").await?;
            let _: String = data.get("lock").await?;
        }
        Err("the end".into())
    });
    let report = report.unwrap_err().to_string();
    let story = story(&report);
    assert!(story.len() == 4 && story[0].contains("SETEX lock 60 first"), "{report}");
    assert!(story[1..].iter().all(|line| line.contains("(199 more like it until ")), "{report}");
}
