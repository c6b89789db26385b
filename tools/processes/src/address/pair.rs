//! Finds the other variable of a host and a port, such as `DB_PORT` beside `DB_HOST`.

use std::collections::BTreeMap;

/// How the name of a host's variable may end. That of its port has `PORT` there.
const HOST_ENDINGS: [&str; 6] = ["HOST", "HOSTADDR", "HOSTNAME", "SERVER", "ADDR", "ADDRESS"];

/// `name` with another ending, which is in lower case if the old one was.
fn renamed(name: &str, old: &str, new: &str) -> Option<String> {
    let (start, ending) = name.split_at_checked(name.len().checked_sub(old.len())?)?;
    let new = if ending == old.to_lowercase() { new.to_lowercase() } else { new.to_owned() };
    ending.eq_ignore_ascii_case(old).then(|| format!("{start}{new}"))
}

/// Libraries such as pydantic-settings ignore the case of names.
fn spelling<'a>(name: &str, variables: &'a BTreeMap<String, String>) -> Option<&'a str> {
    let exact = variables.get_key_value(name).map(|(own, _)| own);
    exact.or_else(|| variables.keys().find(|own| own.eq_ignore_ascii_case(name))).map(|own| &**own)
}

/// The usual name of the port's variable, whether it is set or not.
pub(crate) fn port_name(host: &str) -> Option<String> {
    HOST_ENDINGS.iter().find_map(|ending| renamed(host, ending, "PORT"))
}

/// The same for the host's variable.
pub(crate) fn host_name(port: &str) -> Option<String> {
    renamed(port, "PORT", "HOST")
}

pub(crate) fn port_beside<'a>(
    host: &str,
    variables: &'a BTreeMap<String, String>,
) -> Option<&'a str> {
    spelling(&port_name(host)?, variables)
}

pub(crate) fn host_beside<'a>(
    port: &str,
    variables: &'a BTreeMap<String, String>,
) -> Option<&'a str> {
    HOST_ENDINGS.iter().find_map(|ending| spelling(&renamed(port, "PORT", ending)?, variables))
}
