//! Finds the server program.

use std::path::{Path, PathBuf};

use leasehold_test_servers::{Program, try_to_run};

use crate::exit::Failure;

/// By the names in `/etc/os-release`.
const INSTALL: [(&str, &str); 7] = [
    ("debian", "sudo apt-get install redis-server"),
    ("ubuntu", "sudo apt-get install redis-server"),
    ("fedora", "sudo dnf install valkey"),
    ("rhel", "sudo dnf install redis"),
    ("alpine", "sudo apk add redis"),
    ("arch", "sudo pacman -S valkey"),
    ("suse", "sudo zypper install redis"),
];

pub(super) fn find(chosen: Option<&Path>) -> Result<PathBuf, Failure> {
    if let Some(path) = chosen {
        let path = match path.to_str() {
            Some("redis") => Path::new("redis-server"),
            Some("valkey") => Path::new("valkey-server"),
            Some(_) | None => path,
        };
        let invalid = |why: String| {
            let path = path.display();
            Failure::Argument(format!("--server {path}: {why}; name redis-server or valkey-server"))
        };
        try_to_run(path).map_err(invalid)?;
        // A server runs in a directory of its own.
        let is_name = path.components().count() == 1;
        return if is_name {
            Ok(path.to_owned())
        } else {
            std::path::absolute(path).map_err(|error| invalid(error.to_string()))
        };
    }
    for program in [Program::Redis, Program::Valkey] {
        if let Some(path) = program.path()? {
            return Ok(path.to_owned());
        }
    }
    let release = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    Err(Failure::Server(format!(
        "neither redis-server nor valkey-server is in PATH; name one with --server, or install it:\n    {}",
        install_command(&release)
    )))
}

fn install_command(os_release: &str) -> &'static str {
    let ids = os_release
        .lines()
        .filter_map(|line| line.strip_prefix("ID=").or(line.strip_prefix("ID_LIKE=")));
    let mut ids = ids.flat_map(|ids| ids.split(['"', '\'', ' ']));
    let known = ids.find_map(|id| INSTALL.iter().find(|(system, _)| *system == id));
    let otherwise = if cfg!(target_os = "macos") {
        "brew install redis"
    } else {
        "conda install -c conda-forge redis-server"
    };
    known.map_or(otherwise, |(_, command)| command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_install_command_is_that_of_the_system_or_of_the_one_that_it_is_like() {
        assert_eq!(install_command("VERSION_ID=3\nID=alpine\n"), "sudo apk add redis");
        let rocky = "ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n";
        assert_eq!(install_command(rocky), "sudo dnf install redis");
    }
}
