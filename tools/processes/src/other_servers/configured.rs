//! The variables that a command may read: those that it gets, and those in `.env`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::OtherServer;
use super::variable::{Wanted, in_variable};
use crate::address::pair;
use crate::variables::{expand, is_replaced};

/// Stands for what `test` will set. No value can have it.
const OURS: &str = "\0";

/// Variables from one place.
pub struct Source {
    /// `None` for the environment.
    file: Option<PathBuf>,
    variables: BTreeMap<String, String>,
}

/// The `.env` files that a command in `directory` may load. Libraries look upwards from there, and this follows them
/// to the `root` of the project or the top of the repository.
pub fn env_files(directory: &Path, root: &Path) -> Vec<PathBuf> {
    let [start, root, here] = [directory.to_owned(), Path::new(".").join(root), ".".into()]
        .map(|folder| folder.canonicalize().unwrap_or(folder));
    let repository = start.ancestors().position(|folder| folder.join(".git").exists());
    let levels = repository.max(start.ancestors().position(|folder| folder == root)).unwrap_or(0);
    let files = start
        .ancestors()
        .take(levels + 1)
        .map(|folder| folder.strip_prefix(&here).unwrap_or(folder).join(".env"));
    files.filter(|file| file.is_file()).collect()
}

/// Reads the variables of a `.env`. The dialects differ, and a line that one of them refuses must not hide the others.
pub fn parse_env_file(text: &str) -> BTreeMap<String, String> {
    let assignments = text.split(['\n', '\r']).filter_map(|line| {
        let (start, value) =
            line.split_once(['=', ':']).filter(|(start, _)| !start.contains('#'))?;
        let name = start.split_whitespace().last()?;
        let value = value.trim();
        let value = match value.chars().next() {
            Some(quote @ ('"' | '\'' | '`')) => {
                value[1..].rsplit_once(quote).map_or(&value[1..], |(inner, _)| inner)
            }
            _ => value.split(" #").next()?,
        };
        let is_name = name.chars().all(|letter| letter.is_alphanumeric() || "_.-".contains(letter));
        is_name.then(|| (name.to_owned(), value.to_owned()))
    });
    assignments.collect()
}

impl Source {
    /// The variables that a command gets: those of this process that `test` does not replace, and those of the project
    /// file.
    pub fn of_environment(of_project: &BTreeMap<String, String>) -> Source {
        let text = |text: OsString| text.to_string_lossy().into_owned();
        let inherited = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
        let variables =
            inherited.filter(|(name, _)| !is_replaced(name)).chain(of_project.clone()).collect();
        Source { file: None, variables }
    }

    /// The variables of a `.env`. Some launchers let such a file override the environment, so its `REDIS_URL` counts.
    pub fn of_file(file: PathBuf, variables: BTreeMap<String, String>) -> Source {
        Source { file: Some(file), variables }
    }

    /// `None` also if it refers to an address of the test.
    fn value(&self, name: &str) -> Option<String> {
        let value = expand(self.variables.get(name)?, |other| {
            let own = self.variables.get(other).filter(|_| other != name);
            // With another port, the host of the test is that of the user's own server.
            let ours = if other.ends_with("HOST") { "127.0.0.1" } else { OURS };
            own.cloned().or_else(|| is_replaced(other).then(|| ours.to_owned()))
        });
        (!value.contains(OURS)).then_some(value)
    }

    /// Whether it sets this variable.
    pub fn has(&self, name: &str) -> bool {
        self.variables.contains_key(name)
    }

    /// For the variable of a port, that of its host. Any other stands for itself.
    pub fn host_of<'a>(&'a self, name: &'a str) -> &'a str {
        pair::host_beside(name, &self.variables).unwrap_or(name)
    }

    /// The servers whose addresses are in the variable `name`.
    pub fn servers_in(&self, name: &str, wanted: Wanted) -> Vec<OtherServer> {
        let beside = pair::port_beside(name, &self.variables);
        let port = beside.map_or(Some(String::new()), |name| self.value(name));
        let Some((value, port)) = self.value(name).zip(port) else { return Vec::new() };
        let addresses = in_variable(name, &value, port.trim().parse().ok(), wanted);
        let is_redis = name.to_uppercase().contains("REDIS") || value.starts_with("redis");
        let file = self.file.as_ref().map(|file| file.display().to_string());
        let server = |address| OtherServer {
            address,
            variable: Some(name.to_owned()),
            file: file.clone(),
            is_redis,
        };
        addresses.into_iter().map(server).collect()
    }

    /// The servers with data in all of its variables.
    pub fn servers(&self) -> impl Iterator<Item = OtherServer> {
        self.variables.keys().flat_map(|name| self.servers_in(name, Wanted::WithData))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_in_any_dialect_and_references_to_the_test_are_no_servers() {
        let text = "# OLD=redis://old\r\nexport A = \"redis://a\" # main\nnot a line\nB: 'amqp://b'\n\
                    DB_HOST=c # shop\nDB_PORT=3307\nE=mysql://${DB_HOST}/shop\nF=redis://${REDIS_HOST}:${REDIS_PORT}\n\
                    G=redis://${REDIS_HOST}:1\nQUEUE_HOST=localhost\nQUEUE_PORT=${REDIS_PORT}";
        let source = Source { file: Some(".env".into()), variables: parse_env_file(text) };
        let found = Vec::from_iter(source.servers().map(|server| server.address.to_string()));
        assert_eq!(found, ["a:6379", "b:5672", "c:3307", "c:3306", "127.0.0.1:1"]);
    }

    #[test]
    fn a_port_is_found_beside_its_host_in_any_case() {
        let text = "POSTGRES_SERVER=a\nPOSTGRES_PORT=1\nRedis_Host=b\nREDIS_port=2\nredis_host=c\nredis_port=3";
        let source = Source { file: Some(".env".into()), variables: parse_env_file(text) };
        let found = source.servers().map(|server| (server.address.to_string(), server.is_redis));
        let expected = [("a:1", false), ("b:2", true), ("c:3", true)];
        assert_eq!(Vec::from_iter(found), expected.map(|(text, is_redis)| (text.into(), is_redis)));
    }
}
