//! Compiles `clock/preload.rs`, the library that controls the wall clock of a Redis server under
//! test.
//!
//! It calls `rustc` directly to get a separate shared library. Linked into a test, the functions in
//! it would replace the clock of the test itself.
#![allow(
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a build script prints instructions to cargo, and fails by panicking"
)]

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    let source = "clock/preload.rs";
    println!("cargo::rerun-if-changed={source}");
    println!("cargo::rerun-if-changed=build.rs");
    let out = env::var("OUT_DIR").expect("cargo sets OUT_DIR");
    let library = Path::new(&out).join("libleasehold_clock.so");
    let target = env::var("TARGET").expect("cargo sets TARGET");
    if !["x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu"].contains(&target.as_str()) {
        // The source only supports these targets. On others the library is empty, and starting a
        // server with a controlled clock returns an error.
        std::fs::write(&library, []).expect("OUT_DIR is writable");
        return;
    }
    let compiler = env::var("RUSTC").expect("cargo sets RUSTC");
    let mut command = Command::new(compiler);
    command.args(["--edition", "2024", "--crate-type", "cdylib", "--crate-name"]);
    command.args(["leasehold_clock", "-C", "opt-level=2", "-C", "panic=abort", "-D", "warnings"]);
    command.args(["--target", &target, "-o"]).arg(&library).arg(source);
    let status = command.status().expect("rustc starts");
    assert!(status.success(), "clock/preload.rs does not compile");
}
