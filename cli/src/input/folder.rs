//! Finds the user's files in a folder and its subfolders.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use walkdir::WalkDir;

use crate::exit::Failure;

/// The files with this extension, sorted by path. Follows symbolic links, and leaves out hidden
/// files and folders, such as those of editors and macOS.
pub(crate) fn files_below(folder: &Path, extension: &str) -> Result<Vec<PathBuf>, Failure> {
    let walk = WalkDir::new(folder).follow_links(true).into_iter();
    let mut files = Vec::new();
    for entry in walk.filter_entry(|entry| entry.depth() == 0 || !entry.is_hidden()) {
        match entry {
            Ok(entry) if entry.file_type().is_dir() => {}
            Ok(entry) => files.push(entry.into_path()),
            Err(error) if error.loop_ancestor().is_some() => {}
            Err(error) => {
                let path = error.path().unwrap_or(folder).to_owned();
                if !path.is_symlink() || path.exists() {
                    let error = error.into_io_error().unwrap_or(ErrorKind::Other.into());
                    return Err(Failure::Read { path, error });
                }
                // A broken link matters only if it has the extension, and then reading it fails.
                if !path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".")) {
                    files.push(path);
                }
            }
        }
    }
    files.retain(|file| file.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension)));
    files.sort();
    Ok(files)
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_followed_and_hidden_files_are_left_out() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        for name in
            ["plans/b.toml", "plans/a/c.TOML", "plans/._b.toml", "plans/.old/d.toml", "e/f.toml"]
        {
            fs::create_dir_all(path(name).parent().unwrap()).unwrap();
            fs::write(path(name), "").unwrap();
        }
        for (link, target) in
            [("a/cycle", ".."), ("e", "../e"), ("gone", "x"), ("gone.toml", "x"), (".#b.toml", "x")]
        {
            symlink(target, path("plans").join(link)).unwrap();
        }
        let expected = ["a/c.TOML", "b.toml", "e/f.toml", "gone.toml"];
        let found = files_below(&path("plans"), "toml").unwrap();
        assert_eq!(found, expected.map(|name| path("plans").join(name)));
        assert!(files_below(&path("missing"), "toml").is_err());
    }
}
