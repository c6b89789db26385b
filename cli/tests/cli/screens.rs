//! The whole output of each main command, for one failure and its fix. Other tests look only for the parts that
//! they are about, so a line that changes by mistake shows here. `UPDATE_EXPECT=1` rewrites the files in `screens`.

use expect_test::expect_file;

use crate::own_lock::Folder;

const INIT: &str = "init --library go-redsync";

/// go-redsync with the remedies for all its errors.
const FIXED: &str = "library = 'go-redsync'\nttl = '8s'\nrenew_every = '2s'\noptions.tries = 1\n\
                     lifecycle = { stop = ['cancel', 'join', 'release'], work_ends = 'at_expiry' }";

/// Runs each command, which must end with its exit code, and returns them with their outputs.
#[track_caller]
fn session(folder: &Folder, commands: &[(&str, i32)]) -> String {
    let shown = commands.iter().map(|(line, code)| {
        let ended = folder.ended(line);
        assert_eq!(ended.code, *code, "{line}: {ended:?}");
        format!("$ leasehold {line}\n{}", ended.stdout)
    });
    Vec::from_iter(shown).join("\n")
}

#[test]
#[ignore = "slow"]
fn init_check_sim_and_replay() {
    let commands = [
        (INIT, 0),
        ("check lock.toml", 1),
        ("replay counterexamples/lock-renewal_after_own_release.trace", 1),
        ("check fixed.toml", 0),
        ("sim lock.toml", 1),
        ("replay 0 --description lock.toml --property renewal_after_own_release", 1),
        ("sim fixed.toml", 0),
    ];
    let folder = Folder::with("fixed.toml", FIXED);
    expect_file!["screens/check.txt"].assert_eq(&session(&folder, &commands));
}

#[test]
fn diagnose_and_explain() {
    let commands = [("diagnose --example", 1), ("explain renewal_after_own_release", 0)];
    let folder = Folder::with("unused", "");
    expect_file!["screens/diagnose.txt"].assert_eq(&session(&folder, &commands));
}

#[cfg(all(feature = "servers", target_os = "linux"))]
mod on_servers {
    use super::*;

    #[test]
    fn validate() {
        let commands = [(INIT, 0), ("validate 0 --description lock.toml", 0)];
        let text = session(&Folder::with("unused", ""), &commands);
        // The server and its version depend on the machine.
        let lines = text.lines().map(|line| line.split_once("; on ").map_or(line, |it| it.0));
        expect_file!["screens/validate.txt"].assert_eq(&(Vec::from_iter(lines).join("\n") + "\n"));
    }

    #[test]
    #[ignore = "slow"]
    fn test() {
        let plan = "version = 1\nhazard = 'deleted_by_anothers_release'\nnodes = 1\nlock = 'orders:*'\n\
                    faults = ['steal release#1']";
        let folder = Folder::with("plan.toml", plan);
        let program = crate::test_hazards::homemade();
        let [faulty, fixed] = ["plain_del no_renewal", "no_renewal"]
            .map(|words| format!("test --quiet --replay plan.toml -- '{program}' {words} steps=4"));
        let text = session(&folder, &[(&faulty, 1), (&fixed, 0)]).replace(&program, "job");
        // The times in the timeline differ in each run.
        let is_time = |word: &str| {
            word.strip_suffix('s').is_some_and(|it| it.contains('.') && it.parse::<f64>().is_ok())
        };
        let words = text.split(' ').map(|word| if is_time(word) { "TIME" } else { word });
        expect_file!["screens/test.txt"].assert_eq(&Vec::from_iter(words).join(" "));
    }
}
