//! A group of elements that grows with the length of the trace.

use std::fmt::Display;

use svg::Node;
use svg::node::Blob;

/// Like an SVG group, but it keeps its elements as text. As nodes they take over ten times the memory.
#[derive(Debug, Default)]
pub(crate) struct Layer(String);

impl Layer {
    pub(crate) fn add(mut self, element: impl Display) -> Layer {
        if self.0.is_empty() {
            self.0 += "<g>\n";
        }
        self.0 += &element.to_string();
        self.0.push('\n');
        self
    }
}

impl From<Layer> for Box<dyn Node> {
    fn from(Layer(text): Layer) -> Box<dyn Node> {
        Box::new(Blob::new(if text.is_empty() { "<g/>".to_owned() } else { text + "</g>" }))
    }
}
