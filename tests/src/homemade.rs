//! Builds the home-made lock for the tests of other packages, for which Cargo does not.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::Path;
use std::process::Command;

use leasehold_interop::lock_directory;

const SOURCE: &str = include_str!("bin/homemade_lock.rs");

/// Compiles `bin/homemade_lock.rs` below `cache` unless it is up to date, and returns the program's path.
///
/// # Panics
/// If it cannot be compiled.
pub fn homemade_lock(cache: &Path) -> String {
    let digest = BuildHasherDefault::<DefaultHasher>::default().hash_one(SOURCE);
    let folder = cache.join(format!("{digest:x}"));
    std::fs::create_dir_all(&folder).expect("a folder for the program");
    let _lock = lock_directory(&folder).expect("the lock on that folder");
    let program = folder.join("homemade_lock");
    if !program.exists() {
        std::fs::write(folder.join("homemade_lock.rs"), SOURCE).expect("a writable folder");
        let mut rustc = Command::new("rustc");
        rustc.args(["--edition=2024", "homemade_lock.rs"]).current_dir(&folder);
        assert!(rustc.status().expect("rustc starts").success());
    }
    program.to_str().expect("a path in UTF-8").to_owned()
}
