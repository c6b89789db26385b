//! Rules about the program's source files that the compiler cannot check.

use std::fs;
use std::path::{Path, PathBuf};

use walkdir::WalkDir;

fn rust_files(folder: PathBuf) -> Vec<PathBuf> {
    let paths = WalkDir::new(folder).into_iter().map(|entry| entry.unwrap().into_path());
    paths.filter(|path| path.extension().is_some_and(|it| it == "rs")).collect()
}

#[test]
fn no_shared_part_imports_a_command() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut shared = rust_files(root.clone());
    shared.retain(|path| !path.starts_with(root.join("commands")) && *path != root.join("lib.rs"));
    assert!(!shared.is_empty());
    for path in shared {
        let text = fs::read_to_string(&path).unwrap();
        for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
            assert!(
                !line.contains("commands::") && !line.contains("::commands"),
                "{} imports a command; move what it needs out of src/commands:\n{line}",
                path.display()
            );
        }
    }
}
