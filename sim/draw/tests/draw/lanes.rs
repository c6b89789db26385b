//! The lanes of kept and generated runs, read back from their text.

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_model::description::Description;
use leasehold_sim::{DescribedLock, Replayed, record_plan};
use leasehold_world::{Scope, Trace};
use walkdir::WalkDir;

/// A report indents the lanes by four of its 80 columns.
const WIDTH: usize = 76;

fn lanes(trace: &Trace, width: usize) -> Vec<String> {
    leasehold_draw::lanes(&Replayed::new(trace).unwrap(), width).unwrap()
}

fn traces_in(path: &Path) -> Vec<PathBuf> {
    let paths = WalkDir::new(path).into_iter().map(|entry| entry.unwrap().into_path());
    paths.filter(|path| path.extension().is_some_and(|it| it == "trace")).collect()
}

#[test]
#[ignore = "slow"]
fn every_kept_trace_fits_the_terminal() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let files = ["reports", "tests/scenarios", "cli/tests/released"]
        .map(|it| traces_in(&root.join(it)))
        .concat();
    let mut in_lanes = 0;
    for file in &files {
        let trace: Trace = fs::read_to_string(file).unwrap().parse().unwrap();
        for width in [WIDTH, 36] {
            let lines = lanes(&trace, width);
            assert!(lines.iter().all(|line| line.chars().count() <= width), "{file:?}: {lines:#?}");
            in_lanes += usize::from(width == WIDTH && lines[0].starts_with("main task"));
        }
    }
    println!("{in_lanes} of {} traces are in lanes", files.len());
    assert!(files.len() > 200 && 4 * in_lanes > 3 * files.len());
}

/// The words of the event that has sent the arrow whose head is at this place.
fn sender(rows: &[Vec<char>], mut row: usize, mut column: usize) -> String {
    let step = if rows[row][column] == '>' { -1 } else { 1 };
    loop {
        column = column.wrapping_add_signed(step);
        match rows[row][column] {
            '-' | '|' => {}
            '\'' | '+' => {
                // The track begins where a line from the client's side meets it at a corner.
                let begins = |at: &usize| {
                    ".+".contains(rows[*at][column])
                        && rows[*at].get(column.wrapping_add_signed(step)) == Some(&'-')
                };
                row = (0..=row).rfind(begins).unwrap();
            }
            _ if step < 0 => return String::from_iter(&rows[row][..column]),
            _ => return String::from_iter(&rows[row][column..]),
        }
    }
}

/// The requests that arrive at a server, from top to bottom: whether each comes from the left, and its command.
fn arrivals(lines: &[String], server: &str) -> Vec<(bool, &'static str)> {
    let rows = Vec::from_iter(lines.iter().map(|line| Vec::from_iter(line.chars())));
    let arrows = lines.iter().enumerate().filter(|(_, line)| line.contains(server));
    let read = arrows.filter_map(|(row, line)| {
        let words = sender(&rows, row, line.find(['>', '<'])?);
        let commands = [("unlocks", "release"), ("locks", "SET"), ("renews", "extend")];
        Some((
            line.contains('>'),
            commands.iter().find(|(verb, _)| words.contains(verb)).unwrap().1,
        ))
    });
    read.collect()
}

#[test]
#[ignore = "slow"]
fn the_arrows_of_generated_runs_arrive_in_the_order_in_which_each_server_ran_them() {
    let mut with_crossings = 0;
    for nodes in [1, 3] {
        let text = format!(
            "library = 'go-redsync'\nttl = '8s'\nnodes = {nodes}\ncalls.on_disconnect = 'fail'"
        );
        let description: Description = text.parse().unwrap();
        let lock =
            DescribedLock { scope: Scope::new(description.with_faults()).unwrap(), skew: None };
        for seed in 0..150 {
            let mut trace = record_plan(&lock.plan(seed)).1;
            trace.truncate(90.min(trace.steps.len()));
            let lines = lanes(&trace, 200);
            if !lines[0].starts_with("main task") {
                continue;
            }
            with_crossings += usize::from(lines.iter().any(|line| line.contains("-|-")));
            let steps = Replayed::new(&trace).unwrap().with_notes().steps;
            for node in (0..nodes).map(|node| format!("n{node}")) {
                let drawn = arrivals(&lines, if nodes > 1 { &node } else { "" });
                let notes = steps
                    .iter()
                    .filter_map(|line| line.note.strip_prefix(&format!("{node} runs ")));
                let ran = Vec::from_iter(notes.map(|note| note.split_once(" of ").unwrap()));
                let fits = |left| {
                    ran.iter()
                        .map(|(command, lease)| (lease.starts_with(left), *command))
                        .eq(drawn.iter().copied())
                };
                assert!(
                    ["c0", "c1", "c2"].into_iter().any(fits),
                    "seed {seed}, {node}: {ran:?}\n{}",
                    lines.join("\n")
                );
            }
        }
    }
    assert!(with_crossings > 30, "{with_crossings}");
}
