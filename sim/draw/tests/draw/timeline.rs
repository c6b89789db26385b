//! Draws a timeline.

use leasehold_draw::{Timeline, TimelineBar, TimelineColor, TimelineRow, timeline};
use roxmltree::Document;

fn bar(from: f64, until: f64, label: &str, color: TimelineColor) -> TimelineBar {
    TimelineBar { from, until, label: label.to_owned(), color }
}

#[test]
fn bars_have_the_positions_of_their_times() {
    let bars = vec![
        bar(100.0, 300.0, "first & last", TimelineColor::Holder(0)),
        bar(200.0, 300.0, "", TimelineColor::Wrong),
    ];
    let rows = vec![TimelineRow { name: "a<b".to_owned(), bars, ..TimelineRow::default() }];
    let picture = timeline(&Timeline { title: "title".to_owned(), rows });
    let document = Document::parse(&picture).unwrap();
    let nodes = |tag: &'static str| document.descendants().filter(move |it| it.has_tag_name(tag));
    let number = |node: roxmltree::Node<'_, '_>, name| node.attribute(name).unwrap().parse::<f64>();
    // The first rectangle is the background.
    let spans: Vec<(f64, f64)> = nodes("rect")
        .skip(1)
        .map(|bar| (number(bar, "x").unwrap(), number(bar, "width").unwrap()))
        .collect();
    let [(first, length), (second, half)] = spans[..] else { panic!("{spans:?}") };
    assert_eq!((second, half), (first + length / 2.0, length / 2.0));
    let texts: Vec<&str> = nodes("text").filter_map(|text| text.text()).map(str::trim).collect();
    for text in ["title", "a<b", "first & last", "100 ms", "300 ms"] {
        assert!(texts.contains(&text), "{text}: {texts:?}");
    }
}

#[test]
fn an_empty_timeline_can_be_drawn() {
    assert!(timeline(&Timeline::default()).ends_with("</svg>\n"));
}
