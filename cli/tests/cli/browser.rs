//! Headless Chromium. Without it a test is skipped, or fails with `REQUIRE_ALL=1`.

use std::os::unix::fs::MetadataExt;
use std::process::Command;

use quick_xml::escape::unescape;
use serde_json::Value;

pub(crate) struct Browser(&'static str);

impl Browser {
    pub(crate) fn find() -> Option<Browser> {
        leasehold_tests::needs_external("Chromium");
        let works = |name: &&str| {
            Command::new(name).arg("--version").output().is_ok_and(|it| it.status.success())
        };
        let found = ["chromium", "chromium-browser", "google-chrome"].into_iter().find(works);
        if found.is_none() {
            leasehold_tests::skip("chromium is not installed");
        }
        found.map(Browser)
    }

    /// Opens a page whose script replaces its body by JSON, and returns that.
    pub(crate) fn measure(&self, url: &str, options: &[&str]) -> Value {
        let folder = tempfile::tempdir().unwrap();
        let is_root = folder.path().metadata().unwrap().uid() == 0;
        let output = Command::new(self.0)
            .args(["--headless", "--disable-gpu", "--disable-quic", "--no-first-run"])
            .args(["--disable-sync", "--disable-background-networking"])
            .args(["--disable-component-update", "--dump-dom"])
            .arg("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
            .arg(format!("--user-data-dir={}", folder.path().join("profile").display()))
            .args(is_root.then_some("--no-sandbox"))
            .args(options)
            .arg(url)
            .output()
            .unwrap();
        let page = String::from_utf8_lossy(&output.stdout);
        let body = page.split_once("<body>").and_then(|(_, rest)| rest.split_once("</body>"));
        let json = body.and_then(|(body, _)| serde_json::from_str(&unescape(body).ok()?).ok());
        json.unwrap_or_else(|| panic!("{output:?}"))
    }
}
