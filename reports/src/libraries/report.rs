//! `libraries.md`: runs all trials, and writes their results.

use std::path::{Path, PathBuf};
use std::time::Duration;

use leasehold_cli::{ExitStatus, Failure, Report, positive_duration, progress_bar, this_program};
use leasehold_interop::Paths;
use strum::VariantArray;

use super::{Counts, Library, LibraryComparison, Options, Trial, Workload, compare_libraries};
use crate::write_report;

/// The seed of all trials: the number of the go-redsync issue with the first workload.
const SEED: u64 = 158;

#[derive(clap::Args, Debug)]
pub(crate) struct LibrariesArgs {
    /// The duration of each trial
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = positive_duration)]
    trial: Duration,
    /// The directory with the programs that use the other libraries. One that cannot be built is skipped, unless
    /// REQUIRE_ALL is 1
    #[arg(long, value_name = "DIR", default_value = "tests/interop")]
    interop: PathBuf,
    /// The directory in which these programs are built
    #[arg(long, value_name = "DIR", default_value = "target/interop")]
    built: PathBuf,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(args: &LibrariesArgs, folder: &Path) -> Result<ExitStatus, Failure> {
    let options = Options {
        ours: vec![this_program()?, "library-worker".into()],
        paths: Paths { interop: args.interop.clone(), built: args.built.clone() },
        trial_ms: args.trial.as_millis() as u64,
        seed: SEED,
        libraries: Library::VARIANTS.to_vec(),
        all_required: std::env::var("REQUIRE_ALL").is_ok_and(|all| all == "1"),
    };
    // Each library is built, and then has its trials.
    let steps = options.libraries.iter().map(|library| 1 + library.trials().len() as u64);
    let bar = progress_bar(steps.sum(), args.json);
    let mut started = 0;
    bar.enable_steady_tick(Duration::from_millis(200));
    let comparison = compare_libraries(&options, &mut |step| {
        bar.set_position(started);
        bar.set_message(step.to_owned());
        started += 1;
    });
    bar.finish_and_clear();
    let comparison = comparison?;
    let report = report(&comparison);
    report.print(args.json)?;
    write_report(&folder.join("libraries.md"), &report.markdown())?;
    let mut ours = comparison.trials.iter().filter(|trial| trial.library.is_leasehold());
    let is_counted = comparison.trials.iter().all(|trial| trial.blind_spots.is_empty());
    Ok(ExitStatus::of(is_counted && ours.all(is_correct), false))
}

fn is_correct(trial: &Trial) -> bool {
    let Counts { strays, zombies, orphans, ended_badly, false_taken, overlaps, .. } = trial.counts;
    // Without the restart guard, server restarts may cause overlaps.
    let is_guarded = trial.library == Library::Leasehold;
    strays + zombies + orphans + ended_badly + false_taken == 0 && (overlaps == 0 || !is_guarded)
}

fn report(comparison: &LibraryComparison) -> Report<&LibraryComparison> {
    let mut report = Report::new(comparison);
    report.heading(1, "Lock libraries under the same faults");
    for Trial { library, workload, faults, blind_spots, .. } in &comparison.trials {
        let trial = [library.name(), workload.name(), faults.name()].join(", ");
        for spot in blind_spots {
            report.text(format!("FAILED to count ({trial}): {spot}."));
        }
    }
    report.text(format!(
        "Written by `leasehold-reports libraries` of version {}. There are three servers, and a \
         proxy that injects network faults between each program and each server. A trial takes {} s, or twice \
         as long if servers restart. `tests/interop/README.md` describes the workloads.",
env!("CARGO_PKG_VERSION"), comparison.trial_ms as f64 / 1e3
    ));
    let trials = |workload| comparison.trials.iter().filter(move |it| it.workload == workload);

    report.heading(2, "The workload of go-redsync issue #158");
    report.text(
        "Eight tasks, each with its own key: acquire, work for the TTL ± 4 ms while the lock is \
         renewed every half TTL, stop renewing, release.",
    );
    let header = [
        "faults",
        "library",
        "acquired",
        "denied",
        "renewals",
        "strays",
        "zombies",
        "orphans",
        "false \"taken\"",
        "unreleased",
        "hung",
        "slowest ms",
    ];
    report.table(
        header,
        trials(Workload::Renew).map(|trial| {
            let it = &trial.counts;
            let counts = [
                it.acquired,
                it.denied,
                it.renewals,
                it.strays,
                it.zombies,
                it.orphans,
                it.false_taken,
                it.unreleased,
                it.hung,
                it.slowest_ms.unsigned_abs(),
            ];
            row(trial, counts)
        }),
    );

    report.heading(2, "Contention");
    report.text(
        "Three processes compete for one key: acquire, work for 2/5 of the TTL, renew, work for \
         2/5 of the TTL, release.",
    );
    let header = [
        "faults",
        "library",
        "acquired",
        "denied",
        "overlaps",
        "longest ms",
        "strays",
        "zombies",
        "orphans",
        "unreleased",
        "hung",
        "slowest ms",
    ];
    report.table(
        header,
        trials(Workload::Contend).map(|trial| {
            let it = &trial.counts;
            let counts = [
                it.acquired,
                it.denied,
                it.overlaps,
                it.longest_overlap_ms.unsigned_abs(),
                it.strays,
                it.zombies,
                it.orphans,
                it.unreleased,
                it.hung,
                it.slowest_ms.unsigned_abs(),
            ];
            row(trial, counts)
        }),
    );

    report.heading(2, "Columns");
    report.table(["column", "meaning"], COLUMNS.map(|row| row.map(str::to_owned)));
    for (library, why) in &comparison.skipped {
        report.text(format!("Skipped: {}: {why}", library.name()));
    }
    report
}

fn row(trial: &Trial, counts: [u64; 10]) -> [String; 12] {
    let mut cells = [trial.faults.name(), trial.library.name()].map(str::to_owned).into_iter();
    let mut counts = counts.iter().map(u64::to_string);
    std::array::from_fn(|_| cells.next().or_else(|| counts.next()).unwrap_or_default())
}

const COLUMNS: [[&str; 2]; 10] = [
    ["denied", "failed attempts to acquire, for any reason; each is followed by another attempt"],
    ["renewals", "counted at every server, so one renewal counts up to three times"],
    ["strays", "renewals that ran at a server after the release of their lease"],
    ["zombies", "strays that stored the key again"],
    ["orphans", "acquisitions that stored the key after their own release"],
    [
        "false \"taken\"",
        "renewals that failed with \"already taken\" although no other client used the key",
    ],
    [
        "unreleased",
        "leases whose release never reached a server, so that other clients wait for the TTL",
    ],
    [
        "overlaps, longest ms",
        "how often two tasks held the lock at the same time, and the longest such time",
    ],
    ["hung", "attempts that took more than two seconds or never ended"],
    ["slowest ms", "the duration of the longest attempt"],
];
