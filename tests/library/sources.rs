//! Rules about the source files that neither the compiler nor clippy can check.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use walkdir::{DirEntry, WalkDir};

fn root() -> PathBuf {
    fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap()
}

/// The folders with crates. That of the library is `src`.
const FOLDERS: [&str; 11] = [
    "crates", "src", "model", "sim", "validate", "tools", "cli", "reports", "tests", "examples",
    "benches",
];

/// Returns the Rust files in `folder`, each with its path relative to the workspace and its text.
fn sources(folder: &str) -> Vec<(String, String)> {
    // These are no members of the workspace.
    let is_member = |entry: &DirEntry| {
        !entry.path().ends_with("tests/interop") && entry.file_name() != "node_modules"
    };
    let walk = WalkDir::new(root().join(folder)).into_iter().filter_entry(is_member);
    let mut files: Vec<PathBuf> = walk.map(|entry| entry.unwrap().into_path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "rs"));
    assert!(!files.is_empty(), "{folder}");
    let read = |path: PathBuf| {
        let name = path.strip_prefix(root()).unwrap().to_string_lossy().into_owned();
        (name, fs::read_to_string(path).unwrap())
    };
    files.into_iter().map(read).collect()
}

/// How many of the [`FOLDERS`] are layers, from the lowest up. The others stand beside them.
const LAYERS: usize = 8;

#[test]
fn each_folder_depends_only_on_those_below_it() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--format-version=1"]).current_dir(root());
    let metadata: Value = serde_json::from_slice(&cargo.output().unwrap().stdout).unwrap();
    // The state machine is below everything. The library's manifest is in the root.
    let height = |folder: &Path| {
        let folder = fs::canonicalize(folder).unwrap();
        let folder = folder.strip_prefix(root()).unwrap();
        let top = folder.iter().next().unwrap_or("src".as_ref());
        let height = FOLDERS.iter().position(|it| *it == top).unwrap_or_else(|| panic!("{top:?}"));
        (!folder.ends_with("src/protocol")).then_some(height.min(LAYERS))
    };
    let mut edges = 0;
    for package in metadata["packages"].as_array().unwrap() {
        let folder = Path::new(package["manifest_path"].as_str().unwrap()).parent().unwrap();
        for dependency in package["dependencies"].as_array().unwrap() {
            if let Some(path) = dependency["path"].as_str().filter(|_| dependency["kind"] != "dev")
            {
                let (user, used) = (&package["name"], &dependency["name"]);
                assert!(
                    height(Path::new(path)) <= height(folder),
                    "{user} must not depend on {used}"
                );
                edges += 1;
            }
        }
    }
    assert!(edges > FOLDERS.len());
}

/// Expressions, without spaces, with which code would compute a quorum or a validity.
const FORMULAS: [&str; 6] =
    ["/2+1", ".div_ceil(2)", ">>1)+1", "ttl-drift", "-config.drift", "-self.drift"];

#[test]
#[ignore = "slow"]
fn quorums_and_validity_are_only_computed_in_the_protocol() {
    // The checked properties, and the program that the model is held against, must be independent of the
    // code that they check. The simulator chooses clock rates at the limit that the drift allowance covers.
    // A plan is shrunk by halves.
    let exceptions = [
        "model/world/src/properties.rs",
        "model/program/src/parse.rs",
        "sim/src/plan.rs",
        "sim/client/src/shrink.rs",
    ];
    for folder in FOLDERS {
        for (name, text) in sources(folder) {
            let is_test = Path::new(&name).iter().any(|folder| folder == "tests");
            if is_test || name.starts_with("src/protocol/") || exceptions.contains(&name.as_str()) {
                continue;
            }
            for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
                let code: String = line.split_whitespace().collect();
                let found = FORMULAS.iter().find(|formula| code.contains(**formula));
                assert_eq!(found, None, "{name}: {line}");
            }
        }
    }
}

/// Only a simulated host gives its client a mutant, and only with a feature that no other feature enables.
#[test]
fn no_build_of_a_user_has_a_mutant() {
    for (name, text) in sources("src") {
        let may_plant = ["src/defect.rs", "src/testing/mod.rs"].contains(&name.as_str());
        if !name.starts_with("src/protocol/") && !may_plant {
            assert!(!text.contains("Mutant") && !text.contains("with_mutant"), "{name}");
        }
    }
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let (_, features) = manifest.split_once("[features]").unwrap();
    assert!(features.contains("\n__mutants = ") && !features.contains("\"__mutants\""));
}

/// A file without a `mod` declaration is not compiled, and its tests silently do not run.
#[test]
#[ignore = "slow"]
fn every_file_is_declared_as_a_module() {
    let all: Vec<_> = FOLDERS.into_iter().flat_map(sources).collect();
    for (name, _) in &all {
        let path = Path::new(name);
        let (stem, folder) = (path.file_stem().unwrap(), path.parent().unwrap());
        let (module, folder) = match path.file_name().and_then(|name| name.to_str()) {
            Some("lib.rs" | "main.rs" | "build.rs") => continue,
            // The root of a crate.
            Some("mod.rs") if root().join(folder).join("Cargo.toml").exists() => continue,
            Some("mod.rs") => (folder.file_name().unwrap(), folder.parent().unwrap()),
            _ if is_target_folder(folder) => continue,
            _ => (stem, folder),
        };
        let is_parent = |path: &Path| {
            let is_root = ["mod.rs", "lib.rs", "main.rs"].iter().any(|root| path.ends_with(root));
            path == folder.with_extension("rs")
                || path.parent() == Some(folder) && (is_root || is_target_folder(folder))
        };
        let declaration = format!("mod {};", module.to_str().unwrap());
        let is_declared = all
            .iter()
            .any(|(name, text)| is_parent(Path::new(name)) && text.contains(&declaration));
        let is_built = |(script, text): &(String, String)| {
            script.ends_with("build.rs")
                && text.contains(path.file_name().unwrap().to_str().unwrap())
        };
        assert!(
            is_declared || all.iter().any(is_built),
            "{name} is not compiled: no parent module contains `{declaration}`"
        );
    }
}

/// The manifest of the crate that has this source file.
fn manifest_of(name: &str) -> String {
    let manifests = Path::new(name).ancestors().map(|folder| folder.join("Cargo.toml"));
    manifests.filter_map(|path| fs::read_to_string(root().join(path)).ok()).next().unwrap()
}

/// An empty test program takes time to compile, so crates without unit tests turn it off.
#[test]
fn crates_without_a_program_of_unit_tests_have_none() {
    let mut checked = 0;
    for (name, text) in FOLDERS.into_iter().flat_map(sources) {
        let manifest = manifest_of(&name);
        let library = manifest.split("\n\n").find(|table| table.contains("[lib]"));
        if name.contains("/src/") && library.is_some_and(|table| table.contains("\ntest = false")) {
            let has_test = text.contains("#[test]") || text.contains("#[tokio::test");
            assert!(!has_test, "{name} has a test that never runs; remove `test = false`");
            checked += 1;
        }
    }
    assert!(checked > 0);
}

/// Debug assertions are off in the tests' build, unless `.cargo/config.toml` turns them on for a crate.
#[test]
fn the_tests_run_every_debug_assertion() {
    let config = fs::read_to_string(root().join(".cargo/config.toml")).unwrap();
    let is_on = |line: &&str| line.contains("debug-assertions = true");
    let crates = config.lines().filter(is_on).map(|line| line.split([' ', '.']).next().unwrap());
    let names = Vec::from_iter(crates.map(|name| format!("\nname = \"{name}\"\n")));
    let mut checked = 0;
    for (name, text) in FOLDERS.into_iter().flat_map(sources) {
        if text.contains("debug_assert") && name != file!() {
            let manifest = format!("\n{}", manifest_of(&name));
            let is_listed = names.iter().any(|line| manifest.contains(line));
            assert!(is_listed, "{name} needs `debug-assertions = true` in .cargo/config.toml");
            checked += 1;
        }
    }
    assert!(checked > 0);
}

/// Looking for doc tests takes time even where there are none, so most crates turn them off.
#[test]
fn crates_without_doc_tests_have_no_examples() {
    let mut checked = 0;
    for (name, text) in FOLDERS.into_iter().flat_map(sources) {
        if !manifest_of(&name).contains("doctest = false") {
            continue;
        }
        let comments = text
            .lines()
            .map(str::trim)
            .filter_map(|line| line.strip_prefix("/// ").or_else(|| line.strip_prefix("//! ")));
        // Every other fence opens a block.
        for language in comments.filter_map(|line| line.strip_prefix("```")).step_by(2) {
            assert!(
                ["text", "sh"].contains(&language),
                "{name} has an example that no test runs; remove `doctest = false` from its crate"
            );
            checked += 1;
        }
    }
    assert!(checked > 0);
}

/// Whether each file in `folder` is a program of its own.
fn is_target_folder(folder: &Path) -> bool {
    ["tests", "benches", "examples", "src/bin"].iter().any(|name| folder.ends_with(name))
}

/// The table of metrics in `docs/library.md` must be the same as in the source, and complete.
#[test]
fn the_documentation_lists_every_metric() {
    let source = fs::read_to_string(root().join("src/metrics.rs")).unwrap();
    let page = fs::read_to_string(root().join("docs/library.md")).unwrap();
    let rows = |text: &str, prefix: &str| -> Vec<String> {
        let rows = text.lines().filter_map(|line| line.strip_prefix(prefix));
        rows.filter(|row| row.contains("leasehold_")).map(str::to_owned).collect()
    };
    let documented = rows(&source, "//! | ");
    assert!(documented.len() > 5, "{documented:?}");
    assert_eq!(documented, rows(&page, "| "));
    for row in &documented {
        let name = row.split('`').nth(1).unwrap();
        assert!(source.matches(name).count() >= 2, "{name} is not recorded");
    }
}
