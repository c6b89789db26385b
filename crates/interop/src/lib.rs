//! Builds the programs in `tests/interop`, which use other lock libraries. For tests, benches and reports.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Where the programs are.
#[derive(Clone, Debug)]
pub struct Paths {
    /// The sources: the directory `tests/interop` of this repository.
    pub interop: PathBuf,
    /// The directory for built programs. Later runs reuse it.
    pub built: PathBuf,
}

impl Paths {
    /// Builds the Go program in the directory `name` if necessary, and returns its command line.
    ///
    /// # Errors
    /// The reason why the program cannot be built.
    pub fn go_program(&self, name: &str) -> Result<Vec<OsString>, String> {
        let target = self.target("")?;
        let _lock = lock_directory(&target)?;
        let program = target.join(name.replace('/', "-"));
        let mut go = Command::new("go");
        go.args(["build", "-mod=readonly", "-o"]).arg(&program).arg(".");
        run(go, &self.source(name)?, "apt-get install golang")?;
        Ok(vec![program.into()])
    }

    /// Builds the binary `name` in `rslock` if necessary, and returns its command line.
    ///
    /// # Errors
    /// The reason why the program cannot be built.
    pub fn rslock_program(&self, name: &str) -> Result<Vec<OsString>, String> {
        let target = self.target("rslock")?;
        // Optimised only if this library, with which it is compared, is too.
        let (profile, directory) =
            if cfg!(debug_assertions) { ("dev", "debug") } else { ("release", "release") };
        let mut cargo = Command::new("cargo");
        cargo.args(["build", "--locked", "--profile", profile, "--bin", name]);
        cargo.arg("--target-dir").arg(&target);
        run(cargo, &self.source("rslock")?, "https://rustup.rs")?;
        Ok(vec![target.join(directory).join(name).into()])
    }

    /// Installs redis-py if necessary, and returns the command line of `script` in `redis-py`.
    ///
    /// # Errors
    /// The reason why the program cannot run.
    pub fn redis_py_program(&self, script: &str) -> Result<Vec<OsString>, String> {
        const ADVICE: &str = "apt-get install python3-venv";
        let source = self.source("redis-py")?;
        let target = self.target("redis-py")?;
        let _lock = lock_directory(&target)?;
        if !target.join("bin/pip").exists() {
            let mut venv = Command::new("python3");
            venv.args(["-m", "venv"]).arg(&target);
            run(venv, &source, ADVICE)?;
        }
        let python = target.join("bin/python");
        let mut pip = Command::new(&python);
        pip.args(["-m", "pip", "install", "--disable-pip-version-check", "-r", "requirements.txt"]);
        run(pip, &source, ADVICE)?;
        Ok(vec![python.into(), source.join(script).into()])
    }

    /// Installs node-redlock if necessary, and returns the command line of `script` in
    /// `node-redlock`.
    ///
    /// # Errors
    /// The reason why the program cannot run.
    pub fn node_redlock_program(&self, script: &str) -> Result<Vec<OsString>, String> {
        let (source, target) = (self.source("node-redlock")?, self.target("node-redlock")?);
        let _lock = lock_directory(&target)?;
        for file in ["package.json", "package-lock.json", script] {
            // Node may be reading the file for another process, so it is replaced in one step.
            let copy = target.join("copy");
            let copied = fs::copy(source.join(file), &copy)
                .and_then(|_| fs::rename(copy, target.join(file)));
            copied.map_err(|error| format!("cannot copy {file}: {error}"))?;
        }
        if !target.join("node_modules/.package-lock.json").exists() {
            let mut npm = Command::new("npm");
            npm.args(["ci", "--omit=dev", "--no-audit", "--no-fund"]);
            run(npm, &target, "apt-get install npm")?;
        }
        let mut version = Command::new("node");
        version.arg("--version");
        run(version, &target, "apt-get install nodejs")?;
        Ok(vec!["node".into(), target.join(script).into()])
    }

    fn source(&self, name: &str) -> Result<PathBuf, String> {
        let path = self.interop.join(name);
        if path.is_dir() { Ok(path) } else { Err(format!("{} is missing", path.display())) }
    }

    fn target(&self, name: &str) -> Result<PathBuf, String> {
        let path = std::path::absolute(self.built.join(name));
        let created = path.and_then(|path| fs::create_dir_all(&path).map(|()| path));
        created.map_err(|error| format!("cannot create {}: {error}", self.built.display()))
    }
}

/// Waits until no other process or thread builds in `directory`, and keeps them out until the result
/// is dropped.
///
/// # Errors
/// If the directory is missing, or its file system has no locks.
pub fn lock_directory(directory: &Path) -> Result<fs::File, String> {
    let locked = fs::File::create(directory.join("build.lock")).and_then(|file| {
        file.lock()?;
        Ok(file)
    });
    locked.map_err(|error| format!("cannot lock {}: {error}", directory.display()))
}

/// Runs a build tool. `advice` says how to install it.
fn run(mut command: Command, directory: &Path, advice: &str) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    match command.current_dir(directory).stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let line = stderr.trim().lines().last().unwrap_or_default();
            Err(format!(
                "{name} failed ({}), perhaps because there is no network: {line}",
                output.status
            ))
        }
        Err(error) => Err(format!("{name} is missing ({error}); install it: {advice}")),
    }
}
