//! The page of `diagnose --html` in a browser.

use quick_xml::escape::escape;
use serde_json::json;

use crate::browser::Browser;
use crate::diagnose::{Folder, ODD_KEY, ODD_KEY_SHOWN, healthy, race};

/// Replaces the frames by what a reader would find in each.
const MEASURE: &str = r"<script>onload = () => {
  document.body.textContent = JSON.stringify([...document.querySelectorAll('iframe')].map(frame => {
    const page = frame.contentDocument.documentElement;
    const all = selector => [...page.querySelectorAll(selector)];
    const isShort = page.scrollHeight < 3000;
    all('summary').forEach(summary => summary.click());
    const isDrawn = bar => bar.checkVisibility() && bar.offsetWidth >= 3 && bar.offsetHeight >= 10;
    const bars = all('#timelines .track .held').filter(isDrawn);
    const isBeside = (bar, index) =>
      bars[index - 1]?.parentNode !== bar.parentNode || bar.offsetLeft > bars[index - 1].offsetLeft;
    const legend = part => [...page.querySelector(`${part} .legend`).children].map(item => item.innerHTML);
    return {
      verdict: all('h1')[0].textContent,
      keys: [all('td')[0].textContent, all('h3')[0].textContent],
      bars: bars.filter(isBeside).length,
      failures: all('#timelines .track .error').filter(isDrawn).length,
      colours: legend('#timelines').filter(item => legend('figure').includes(item)).length,
      foreign: all('script, [src], [href]').length,
      fits: isShort && page.scrollWidth <= page.clientWidth,
    };
  }));
}</script>";

#[test]
#[ignore = "needs other programs"]
fn the_page_shows_one_or_thousands_of_leases_on_wide_and_narrow_screens() {
    let Some(browser) = Browser::find() else { return };
    let tail = "x".repeat(200);
    let odd = race(&format!("{ODD_KEY}{tail}"), 0).replace("secret", r#"\"><img src=y>"#);
    let mut busy: String = (0..2_100).map(|number| healthy("job", number * 1_000)).collect();
    busy += &race("job", 2_100_000);
    let folder = Folder::with(&[odd, busy]);
    let mut frames = String::new();
    let mut expected = Vec::new();
    for (input, verdict, key, bars, failures) in [
        ("--example", "14 lock failures", "orders:42", 30, 14),
        ("0.log --show-tokens", "1 lock failure", &format!("{ODD_KEY_SHOWN}{tail}"), 1, 1),
        ("1.log", "1 lock failure", "job", 2_001, 1),
    ] {
        folder.run(&format!("{input} --html page.html"), 1);
        let page = escape(folder.read("page.html"));
        for width in [1400, 390] {
            frames += &format!("<iframe width={width} height=800 srcdoc=\"{page}\"></iframe>");
            expected.push(json!({
                "verdict": verdict, "keys": [key, key], "bars": bars, "failures": failures,
                "colours": 2, "foreign": 0, "fits": true,
            }));
        }
    }
    assert!(folder.read("page.html").contains("Not drawn: 100 leases"));
    let file = folder.0.path().join("frames.html");
    std::fs::write(&file, format!("<!doctype html><meta charset=utf-8>{MEASURE}{frames}")).unwrap();
    assert_eq!(browser.measure(file.to_str().unwrap(), &[]), json!(expected));
}
