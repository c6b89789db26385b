//! Names this build by its commit and by a digest of its sources, so that `merge` can tell builds apart.
#![allow(clippy::print_stdout, reason = "a build script prints instructions to cargo")]

use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

// Cargo.toml names it only for its features.
use syn as _;

/// What results depend on, in a checkout.
const SOURCES: [&str; 11] = [
    "src",
    "expected.json",
    "../Cargo.lock",
    "../crates/simulated_redis/src",
    "../model/lifecycles",
    "../model/proof/src",
    "../model/src",
    "../model/world/src",
    "../sim/client/src",
    "../sim/src",
    "../src",
];

/// What results depend on in a package. It has no sibling crates, so its lock file stands for them.
const PACKAGED_SOURCES: [&str; 3] = ["src", "expected.json", "Cargo.lock"];

fn main() -> io::Result<()> {
    // Cargo keeps the original manifest under this name when it makes a package.
    let is_package = Path::new("Cargo.toml.orig").exists();
    let sources: &[&str] = if is_package { &PACKAGED_SOURCES } else { &SOURCES };
    let mut digest = sha1_smol::Sha1::new();
    for path in sources.iter().map(Path::new) {
        // To skip it would let `merge` take different builds for the same.
        if !is_package && !path.exists() {
            let path = path.display();
            return Err(io::Error::other(format!(
                "{path} is missing; update SOURCES in cli/build.rs"
            )));
        }
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
            add(path, &mut digest)?;
        }
    }
    println!("cargo::rustc-env=LEASEHOLD_BUILD={}", &digest.digest().to_string()[..12]);
    println!("cargo::rustc-env=LEASEHOLD_COMMIT={}", commit().as_deref().unwrap_or("unknown"));
    println!("cargo::rustc-check-cfg=cfg(servers)");
    if env::var_os("CARGO_FEATURE_SERVERS").is_some() && env::var_os("CARGO_CFG_UNIX").is_some() {
        println!("cargo::rustc-cfg=servers");
    }
    Ok(())
}

/// The commit of the package, or of the checkout when its sources last changed.
fn commit() -> Option<String> {
    if let Ok(packaged) = fs::read_to_string(".cargo_vcs_info.json") {
        return Some(packaged.split_once("\"sha1\": \"")?.1.get(..7)?.to_owned());
    }
    let git = Command::new("git")
        .args(["describe", "--always", "--dirty", "--exclude=*"])
        .output()
        .ok()?;
    git.status.success().then(|| String::from_utf8_lossy(&git.stdout).trim().to_owned())
}

fn add(path: &Path, digest: &mut sha1_smol::Sha1) -> io::Result<()> {
    if path.is_dir() {
        let mut entries =
            fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        entries.sort();
        return entries.iter().try_for_each(|entry| add(entry, digest));
    }
    // Neither the files of editors nor the line ends of a checkout make another build.
    if path
        .extension()
        .is_some_and(|it| ["rs", "toml", "json", "lock"].iter().any(|kind| it == *kind))
    {
        digest.update(fs::read_to_string(path)?.replace("\r\n", "\n").as_bytes());
    }
    Ok(())
}
