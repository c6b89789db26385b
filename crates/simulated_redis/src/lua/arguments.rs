//! Reads the arguments of functions that are written in Rust, with the errors of those written in C.

use mlua::{Error, Lua, Result, Value};

use super::raise;

/// What the function `type` of Lua returns.
pub(super) fn type_name(value: &Value) -> &'static str {
    match value.type_name() {
        "lightuserdata" => "userdata",
        "integer" => "number",
        name => name,
    }
}

/// The error for the argument with this index, which counts from 0.
pub(super) fn bad(lua: &Lua, index: usize, problem: &str) -> Error {
    let name = lua.inspect_stack(0, |frame| frame.names().name.map(String::from)).flatten();
    let name = name.as_deref().unwrap_or("?");
    raise(lua, &format!("bad argument #{} to '{name}' ({problem})", index + 1))
}

/// The error for an argument that is missing or has another type than `expected`.
pub(super) fn wrong_type(lua: &Lua, values: &[Value], index: usize, expected: &str) -> Error {
    let found = values.get(index).map_or("no value", type_name);
    bad(lua, index, &format!("{expected} expected, got {found}"))
}

/// The argument of a function that takes exactly one.
pub(super) fn only<'a>(lua: &Lua, values: &'a [Value]) -> Result<&'a Value> {
    if let [value] = values { Ok(value) } else { Err(bad(lua, 0, "expected 1 argument")) }
}

/// A number, or a string with one, cut to an `int` of C.
pub(super) fn to_integer(lua: &Lua, value: &Value) -> Result<Option<i32>> {
    Ok(lua.coerce_number(value.clone())?.map(|number| number as i64 as i32))
}

/// The argument with this index, as [`to_integer`] reads it.
pub(super) fn integer(lua: &Lua, values: &[Value], index: usize) -> Result<i32> {
    let number = to_integer(lua, values.get(index).unwrap_or(&Value::Nil))?;
    number.ok_or_else(|| wrong_type(lua, values, index, "number"))
}
