//! `leasehold replay --html` and `--junit`.

use leasehold_world::LockFailure;
use roxmltree::Document;

use crate::files::Files;

/// The page is also well-formed XML, except for its first line.
fn parse(page: &str) -> Document<'_> {
    Document::parse(page.strip_prefix("<!doctype html>\n").unwrap()).unwrap()
}

fn text(page: &Document<'_>) -> String {
    page.descendants().filter(roxmltree::Node::is_text).filter_map(|node| node.text()).collect()
}

#[test]
fn the_page_has_sentence_remedy_picture_legend_and_steps_and_loads_nothing() {
    let files = Files::new();
    files.write("a.trace", include_str!("../released/4f57b8e/stray-message.trace"));
    let (code, replayed) = files.json("replay a.trace --html a.html");
    assert_eq!(code, 1);
    let page = files.read("a.html");
    let page = parse(&page);
    let rows = page.descendants().filter(|node| node.has_tag_name("tr")).count();
    assert_eq!(rows, replayed["steps"].as_array().unwrap().len() + 1);
    let (text, failure) = (text(&page), LockFailure::RenewalAfterOwnRelease);
    let parts = [failure.sentence(), failure.remedy(), "FAILURE: ", "stores the key", "Settings: "];
    let places = parts.map(|part| text.find(part).expect(part));
    assert!(places.is_sorted(), "{places:?}");
    assert!(!text.contains("no stray message") && !text.contains("violates"), "{text}");
    for node in page.descendants() {
        assert!(!node.has_tag_name("script") && !node.has_attribute("src"), "{node:?}");
        if let Some(link) = node.attribute("href") {
            let id = link.strip_prefix('#').unwrap();
            assert!(page.descendants().any(|node| node.attribute("id") == Some(id)), "{link}");
        }
    }
}

#[test]
fn a_seed_without_a_violation_has_a_page() {
    let files = Files::new();
    assert_eq!(files.run("replay 1 --profile calm --html a.html").quiet().0, 0);
    let text = text(&parse(&files.read("a.html")));
    assert!(text.contains("no failure in this run") && text.contains("from seed 1"));
}

#[cfg(unix)]
#[test]
fn markup_in_a_file_name_or_a_note_stays_text() {
    let (files, name) = (Files::new(), "<script>&\".trace");
    let trace = include_str!("../released/4f57b8e/stray-message.trace");
    files.write(name, trace.replace("| c0", "| <script>c0"));
    assert_eq!(files.run(&format!("replay {name} --html a.html")).code, 1);
    let page = files.read("a.html");
    assert!(!page.contains("<script") && text(&parse(&page)).contains(name));
}

#[cfg(feature = "servers")]
#[test]
fn a_plan_has_no_page_and_says_so() {
    let ended = Files::new().run("replay plan.json --html a.html");
    assert!(ended.stderr.contains("--html is ignored"), "{ended:?}");
}

#[cfg(feature = "servers")]
#[test]
fn replay_and_validate_write_junit() {
    let files = Files::copy_of(&["d8daf8d1"]);
    for (command, failures) in [("replay", 1), ("validate", 0)] {
        files.run(&format!("{command} traces/backoff-1.trace --junit {command}.xml"));
        let xml = files.read(&format!("{command}.xml"));
        let report = Document::parse(&xml).unwrap();
        let suite = report.descendants().find(|node| node.has_tag_name("testsuite")).unwrap();
        let read = ["name", "tests", "failures"].map(|name| suite.attribute(name).unwrap());
        assert_eq!(read.join(", "), format!("leasehold {command}, 1, {failures}"));
    }
}
