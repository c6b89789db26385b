//! Compares what a file has with what the program has read from it.

use leasehold_failures::former;
use leasehold_world::Property;
use serde_json::Value;

/// Whether `read` is the `stored` text, or what that name or step is called today.
pub(super) fn is_read_as(stored: &str, read: &str) -> bool {
    stored == read
        || former::FAILURES.present(stored).any(|name| name == read)
        || former::FAULTS.present(stored).any(|name| name == read)
        || Property::stored_as(stored).is_some_and(|property| property.name() == read)
        || former::present_step(stored) == read
}

/// Asserts that `read` has every value in `stored`. It may add fields, and leave out those that are zero.
#[track_caller]
pub(super) fn assert_read(stored: &Value, read: &Value) {
    let lost = lost(stored, read);
    assert!(lost.is_empty(), "{lost:#?}");
}

/// A sentence for each value in `stored` that `read` lacks.
pub(super) fn lost(stored: &Value, read: &Value) -> Vec<String> {
    let mut lost = Vec::new();
    find_lost("", stored, read, &mut lost);
    lost
}

fn find_lost(place: &str, stored: &Value, read: &Value, lost: &mut Vec<String>) {
    match (stored, read) {
        (Value::Object(fields), _) => {
            for (name, value) in fields {
                find_lost(&format!("{place}/{name}"), value, field(read, name), lost);
            }
        }
        (Value::Array(items), Value::Array(read_items)) if items.len() == read_items.len() => {
            for (index, (item, read_item)) in items.iter().zip(read_items).enumerate() {
                find_lost(&format!("{place}/{index}"), item, read_item, lost);
            }
        }
        (Value::String(text), Value::String(read_text)) if is_read_as(text, read_text) => {}
        _ if stored == read || (read.is_null() && *stored == 0) => {}
        _ => lost.push(format!("{place}: {stored} was read as {read}")),
    }
}

/// The field that had this name in a stored file, or else null.
fn field<'a>(object: &'a Value, stored_name: &str) -> &'a Value {
    let mut fields = object.as_object().into_iter().flatten();
    let renamed = fields.find(|(name, _)| is_read_as(stored_name, name)).map(|(_, value)| value);
    object.get(stored_name).or(renamed).unwrap_or(&Value::Null)
}

/// Removes these fields from an object.
pub(super) fn without(mut object: Value, names: &[&str]) -> Value {
    object.as_object_mut().unwrap().retain(|name, _| !names.contains(&name.as_str()));
    object
}
