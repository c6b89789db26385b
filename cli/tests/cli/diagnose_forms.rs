//! `diagnose` on compressed logs, directories and pipes. The history tests the forms of the text.

use std::fs;
use std::io::Write;
use std::process::Stdio;

use flate2::Compression;
use flate2::write::GzEncoder;
use leasehold_tests::command::{Ended, command};
use serde_json::{Value, json};

use crate::diagnose::{Folder, at_server, healthy, race};

/// Each lease is renewed after its release.
fn races(numbers: std::ops::Range<u64>) -> String {
    numbers.map(|number| race("job", number * 1_000)).collect()
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

fn folder(files: &[(&str, Vec<u8>)]) -> Folder {
    let folder = Folder::with(&[""; 0]);
    for (name, bytes) in files {
        let path = folder.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
    folder
}

fn piped(bytes: &[u8]) -> Ended {
    let folder = tempfile::tempdir().unwrap();
    let mut child =
        command(folder.path(), &["diagnose", "--json", "-"]).stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(bytes).unwrap();
    child.wait_with_output().unwrap().into()
}

#[test]
fn gzip_is_read_with_all_its_members_and_from_a_pipe() {
    let expected = Folder::with(&[races(0..9)]).json("0.log", 1);
    let members = [gzip(&races(0..4)), gzip(&races(4..9))];
    assert_eq!(Folder::with(&[members.concat()]).json("0.log", 1), expected);
    let newest_first: Value =
        serde_json::from_str(&piped(&[&members[1][..], &members[0]].concat()).stdout).unwrap();
    assert_eq!(newest_first["keys"], expected["keys"]);
}

#[test]
fn cut_gzip_gives_what_it_has_and_damaged_gzip_is_refused() {
    let mut bytes = gzip(&races(0..400));
    let folder = Folder::with(&[&bytes[..bytes.len() / 2]]);
    folder.expect("0.log", 1, &["0.log is cut off"]);
    assert!((100..300).contains(&folder.json("0.log", 1)["failures"].as_u64().unwrap()));
    let checksum = bytes.len() - 6;
    bytes[checksum] ^= 1;
    Folder::with(&[bytes]).expect("0.log", 2, &["0.log: the gzip data is damaged"]);
}

#[test]
fn a_directory_gives_its_servers_with_their_rotated_parts() {
    let part = |server, text: String| at_server(server, &text).into_bytes();
    let old = |server| gzip(&at_server(server, &races(0..2)));
    let folder = folder(&[
        ("logs/a.log", Vec::new()),
        ("logs/a.log.1", part(0, healthy("job", 5_000))),
        ("logs/a.log.2.gz", old(0)),
        ("logs/b.log", part(1, healthy("job", 5_000))),
        ("logs/b.log.1.gz", old(1)),
        ("logs/app.log", b"started\n".to_vec()),
        ("logs/truth.json", b"{\n\"cause\": \"none\"\n}\n".to_vec()),
        ("logs/photo.png", b"\x89PNG\r\n\x1a\n\0\0\0\0".to_vec()),
        ("logs/notes.md", part(2, races(0..1))),
        ("logs/old/c.log", part(2, races(0..1))),
    ]);
    let json = folder.json("logs", 1);
    assert_eq!((&json["failures"], json["logs"].as_array().unwrap().len()), (&json!(2), 2));
    let line = &json["findings"][0]["examples"][0]["lines"][0];
    assert!(line["log"].as_str().unwrap().ends_with(".gz"), "{line}");
    folder.expect("logs", 1, &[".gz:1 SET", "app.log", "truth.json", "photo.png", "notes.md"]);
    folder.expect(".", 2, &["subdirectories are not read"]);
}

#[test]
fn a_file_that_is_named_twice_counts_once() {
    let folder = Folder::with(&[races(0..2)]);
    folder.expect("0.log ./0.log", 1, &["2 lock failures", "on 1 server", "repeated records"]);
}

#[test]
#[ignore = "slow"]
fn a_pipe_is_put_in_order_after_more_than_its_memory_holds() {
    let ended = piped((races(10..2_000) + &races(0..10)).as_bytes());
    let json: Value = serde_json::from_str(&ended.stdout).unwrap();
    let first = &json["findings"][0]["examples"][0]["lines"][0];
    assert_eq!((&json["failures"], &first["line"]), (&json!(2_000), &json!(1_990 * 12 + 1)));
}
