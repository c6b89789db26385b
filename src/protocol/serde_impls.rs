//! The parts of the feature `serde` that cannot be derived.

use alloc::vec::Vec;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::node_set::{MAX_NODES, NodeSet};

/// Whether a field can be left out.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A list in ascending order.
impl Serialize for NodeSet {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for NodeSet {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<NodeSet, D::Error> {
        let mut set = NodeSet::EMPTY;
        let mut least = 0;
        for node in Vec::<u8>::deserialize(from)? {
            if node < least || node >= MAX_NODES {
                return Err(D::Error::custom(format_args!(
                    "node {node} in a set: nodes must be below {MAX_NODES} and in ascending order"
                )));
            }
            set.insert(node);
            least = node + 1;
        }
        Ok(set)
    }
}
