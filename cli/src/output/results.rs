//! Saves the files whose names the program chooses, such as traces and plans, and replaces none that a user has kept.
//!
//! A hidden folder beside them has a *receipt* for each file: a hash of its text and of its *source*, the description
//! or command that it was written for. Only a file that still matches its receipt is replaced. Git ignores the
//! receipts, so a fresh clone replaces no file that was committed.

use std::fs;
use std::path::{Path, PathBuf};

use super::{failed, replace};
use crate::exit::{Failure, print_warning};
use crate::secrets::masked;

const RECEIPTS: &str = ".leasehold";
/// Begins each receipt, with the version of its format.
const RECEIPT: &str = "leasehold receipt 1";
/// A larger file is not read: it is none of ours.
const MAX_BYTES: u64 = 64 << 20;

/// Saves files that belong together, each given by its extension and text, as `folder/NAME.EXTENSION`. If one of these
/// must not be replaced, all are named `NAME.2`, or `NAME.3`, and so on. Returns the path of the first.
pub(crate) fn save(
    folder: &Path,
    name: &str,
    source: &str,
    files: &[(&str, &str)],
) -> Result<PathBuf, Failure> {
    let source = masked(source);
    let mut number = 1;
    let files = loop {
        let name = if number == 1 { name.to_owned() } else { format!("{name}.{number}") };
        let file = |(extension, text): &(&str, &str)| ResultFile {
            path: folder.join(format!("{name}.{extension}")),
            text: masked(text).into_owned(),
            source: &source,
        };
        let files: Vec<ResultFile<'_>> = files.iter().map(file).collect();
        if files.iter().all(ResultFile::may_be_saved) {
            break files;
        }
        number += 1;
    };
    files.iter().try_for_each(ResultFile::save)?;
    Ok(files.into_iter().next().map(|file| file.path).unwrap_or_default())
}

/// A verdict matters more than files that nobody has asked for. So unless the user has `chosen` their folder, a
/// failure to write them becomes a warning.
pub(crate) fn unless_unasked<T: Default>(
    saved: Result<T, Failure>,
    chosen: Option<&Path>,
) -> Result<T, Failure> {
    match saved {
        Err(Failure::Write { path, error }) if chosen.is_none() => {
            let path = path.display();
            print_warning(&format!(
                "cannot write {path}: {error}; --save DIR names another folder"
            ));
            Ok(T::default())
        }
        saved => saved,
    }
}

/// The source of the files that are written for a description. It stays the same when the description is edited.
pub(crate) fn source_of(description: &Path) -> String {
    // The real name of a pipe differs in each run.
    let file = description.canonicalize().ok().filter(|file| file.is_file());
    file.as_deref().unwrap_or(description).display().to_string()
}

struct ResultFile<'a> {
    path: PathBuf,
    text: String,
    source: &'a str,
}

impl ResultFile<'_> {
    fn may_be_saved(&self) -> bool {
        if self.path.symlink_metadata().is_err() {
            return true;
        }
        let Some(old) = read(&self.path) else { return false };
        old == self.text.as_bytes()
            || !self.path.is_symlink()
                && read(&self.path_of_receipt()) == Some(self.receipt(&old).into_bytes())
    }

    fn save(&self) -> Result<(), Failure> {
        // An equal file may be the user's, so it gets no receipt.
        if read(&self.path).is_some_and(|old| old == self.text.as_bytes()) {
            return Ok(());
        }
        replace(&self.path, self.text.as_bytes()).map_err(failed(&self.path))?;
        let receipt = self.path_of_receipt();
        replace(&receipt, self.receipt(self.text.as_bytes()).as_bytes())
            .and_then(|()| replace(&receipt.with_file_name(".gitignore"), b"*\n"))
            .map_err(failed(&receipt))
    }

    fn path_of_receipt(&self) -> PathBuf {
        let mut name = self.path.file_name().unwrap_or_default().to_owned();
        name.push(".receipt");
        self.path.with_file_name(RECEIPTS).join(name)
    }

    fn receipt(&self, content: &[u8]) -> String {
        let hash = |bytes: &[u8]| sha1_smol::Sha1::from(bytes).digest();
        format!("{RECEIPT} {} {}\n", hash(self.source.as_bytes()), hash(content))
    }
}

/// `None` unless it is a regular file. Reading a pipe could block.
fn read(path: &Path) -> Option<Vec<u8>> {
    path.metadata().ok().filter(|file| file.is_file() && file.len() <= MAX_BYTES)?;
    fs::read(path).ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Step {
        Save { source: u8, text: u8 },
        Edit { file: &'static str, text: u8 },
    }

    fn step() -> impl Strategy<Value = Step> {
        let file = prop::sample::select(&["a.trace", "a.svg", "a.2.trace"][..]);
        prop_oneof![
            3 => (0..3_u8, 0..3_u8).prop_map(|(source, text)| Step::Save { source, text }),
            1 => (file, 0..3_u8).prop_map(|(file, text)| Step::Edit { file, text }),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn only_an_unedited_file_of_the_same_source_is_replaced(steps in prop::collection::vec(step(), 1..12)) {
            let folder = tempfile::tempdir().unwrap();
            // The text of each file, and its source unless the user has written it.
            let mut files: BTreeMap<PathBuf, (String, Option<u8>)> = BTreeMap::new();
            for step in steps {
                match step {
                    Step::Edit { file, text } => {
                        let (path, text) = (folder.path().join(file), format!("edit {text}"));
                        fs::write(&path, &text).unwrap();
                        files.insert(path, (text, None));
                    }
                    Step::Save { source, text } => {
                        let text = text.to_string();
                        let both = [("trace", text.as_str()), ("svg", text.as_str())];
                        let saved = || save(folder.path(), "a", &source.to_string(), &both).unwrap();
                        let trace = saved();
                        prop_assert_eq!(&saved(), &trace, "the name is stable");
                        for path in [trace.with_extension("svg"), trace] {
                            let file = files.entry(path).or_insert((text.clone(), Some(source)));
                            prop_assert!(file.0 == text || file.1 == Some(source), "{:?} is lost", file);
                            file.0 = text.clone();
                        }
                    }
                }
                for (path, (text, _)) in &files {
                    prop_assert_eq!(&fs::read_to_string(path).unwrap(), text);
                }
            }
        }
    }

    #[test]
    fn a_new_result_of_the_same_source_takes_the_name_of_the_old_one() {
        let folder = tempfile::tempdir().unwrap();
        let saved = |source, text| save(folder.path(), "a", source, &[("toml", text)]).unwrap();
        let names = [saved("x", "1"), saved("y", "2"), saved("x", "3"), saved("y", "4")];
        let expected = ["a.toml", "a.2.toml", "a.toml", "a.2.toml"];
        assert_eq!(names, expected.map(|name| folder.path().join(name)));
    }
}
