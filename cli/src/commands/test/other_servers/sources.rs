//! Reads the variables that a command may get, and keeps their secrets out of the output.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use leasehold_processes::other_servers::{Source, env_files, parse_env_file};

use crate::commands::test::selection::Test;
use crate::exit::print_warning;
use crate::input::read_text;
use crate::secrets;

/// Of a larger file, only the start is read.
const MAX_BYTES: u64 = 1 << 20;

/// The environment, and then each `.env`.
pub(super) fn of(test: &Test) -> Vec<Source> {
    let mut sources = vec![Source::of_environment(&test.variables)];
    for file in env_files(&test.directory(), &test.root) {
        let variables = read(&file);
        sources.push(Source::of_file(file, variables));
    }
    sources
}

fn read(file: &Path) -> BTreeMap<String, String> {
    let mut bytes = Vec::new();
    let problem =
        match File::open(file).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes)) {
            Ok(length) => (length as u64 > MAX_BYTES).then(|| "it has more than 1 MiB".to_owned()),
            Err(error) => Some(error.to_string()),
        };
    if let Some(problem) = &problem {
        print_warning(&format!(
            "{} may name servers that `test` does not see: {problem}",
            file.display()
        ));
    }
    let decoded = problem.is_none().then(|| read_text(file).ok()).flatten();
    let variables =
        parse_env_file(&decoded.unwrap_or_else(|| String::from_utf8_lossy(&bytes).into_owned()));
    let words = variables.iter().map(|(name, value)| format!("{name}={value}").into());
    secrets::remember(&Vec::from_iter(["--".into()].into_iter().chain(words)));
    variables
}
