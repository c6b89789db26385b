//! Stores the runs of these tests for `.ci/store-runs`. The crate `program_tester` judges them without servers.

use std::fs::{self, File};
use std::io::BufWriter;
use std::path::PathBuf;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tempfile::TempDir;

/// The arguments of the home-made locks whose mistakes the simulation of `program_tester` also makes. Their runs are not stored.
const SIMULATED: &[&str] = &[
    "plain_del blind_expire silent steps=8",
    "random_key no_renewal steps=8",
    "trusts_errors no_renewal steps=8",
];

const FOLDER_VARIABLE: &str = "LEASEHOLD_STORE_RUNS";

pub(super) fn is_asked() -> bool {
    std::env::var_os(FOLDER_VARIABLE).is_some()
}

pub(crate) struct Store {
    /// Has a file for each program.
    folder: PathBuf,
    logs: TempDir,
}

impl Store {
    pub(crate) fn if_asked() -> Option<Store> {
        let folder = std::env::var_os(FOLDER_VARIABLE)?.into();
        Some(Store { folder, logs: tempfile::tempdir().unwrap() })
    }

    /// What makes `test` keep its runs.
    pub(crate) fn options(&self) -> Vec<&str> {
        vec!["--keep-logs", self.logs.path().to_str().unwrap()]
    }

    /// `results` is the JSON of a test with these options, on `homemade_lock` with these arguments.
    pub(super) fn save(self, options: &[&str], arguments: &str, results: &Value) {
        if SIMULATED.contains(&arguments) || options.contains(&"--replay") {
            return;
        }
        let files = (0..).map(|run| self.logs.path().join(format!("{run:03}/run.json")));
        let runs: Vec<Value> =
            files.map_while(|file| fs::read(file).ok()).map(|run| shortened(&run)).collect();
        let hazards = results["hazards"].as_array().unwrap().iter();
        let found = hazards.filter(|hazard| hazard["verdict"] == "found");
        let found: Vec<&Value> = found.map(|hazard| &hazard["name"]).collect();
        let stored = json!({ "options": options, "found": found, "runs": runs });

        self.write(&arguments.replace(' ', "-"), &stored);
    }

    /// For a test with a check. `results` is its JSON, and `code` its exit code.
    pub(crate) fn save_checked(self, name: &str, options: &[&str], results: &Value) {
        let files = (0..).map(|run| self.logs.path().join(format!("{run:03}.json")));
        let runs = files.map_while(|file| fs::read(file).ok());
        let runs: Vec<[Value; 2]> = runs.map(|run| serde_json::from_slice(&run).unwrap()).collect();
        let harness = runs[0][0]["harness"].clone();
        let runs = runs
            .into_iter()
            .map(|[order, log]| json!({ "plan": order["play"]["plan"], "log": log }));
        let stored = json!({
            "options": options,
            "harness": harness,
            "summary": results["summary"],
            "runs": Vec::from_iter(runs),
        });
        fs::create_dir_all(self.folder.join("checked")).unwrap();
        self.write(&format!("checked/{name}"), &stored);
    }

    fn write(&self, name: &str, stored: &Value) {
        let path = self.folder.join(format!("{name}.json.gz"));
        let file = File::create_new(path).unwrap();
        let mut packed = BufWriter::new(GzEncoder::new(file, Compression::best()));
        serde_json::to_writer(&mut packed, stored).unwrap();
        packed.into_inner().unwrap().finish().unwrap();
    }
}

/// Without the traffic, which no judge reads, and the profile, which is learned again.
fn shortened(run: &[u8]) -> Value {
    let mut run: Value = serde_json::from_slice(run).unwrap();
    run["trace"]["traffic"].take();
    if let Some(play) = run["play"].as_object_mut() {
        let lock = play["lock"].as_u64().unwrap() as usize;
        let pattern = play.remove("profile").unwrap()["locks"][lock]["pattern"].take();
        play.insert("pattern".to_owned(), pattern);
    }
    run
}
