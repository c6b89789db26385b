//! Finds the servers in a URL or a connection string, and tells them from its login.

use super::Written;
use super::keywords::Keywords;
use super::kinds::kind_of;

const POSTGRES_PORT: u16 = 5432;

/// One URL or connection string.
pub(crate) struct Connection<'a> {
    pub(crate) form: Form<'a>,
    /// Empty if they cannot be told from a password that is not escaped.
    pub(crate) servers: Vec<Written<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form<'a> {
    /// With its scheme, such as `jdbc:postgresql`.
    Url(&'a str),
    /// `user:password@tcp(db:3306)/shop`, of Go's driver for MySQL.
    Go,
    /// `host=db port=5432`, or `Server=db,1433;Database=shop`.
    Keywords { names_database: bool },
    /// `db`, `db:5432` or a list of those. Any other text is read as this, too.
    Plain,
}

/// At least one, in the order of the text.
pub(crate) fn connections(text: &str) -> Vec<Connection<'_>> {
    // libpq comes first, because its password may look like any of the other forms.
    let libpq = Keywords::of_libpq(text);
    if libpq.is_none()
        && let Some(connection) = of_go(text).or_else(|| of_oracle(text))
    {
        return vec![connection];
    }
    let bounds: Vec<usize> = starts_of_urls(text).chain([text.len()]).collect();
    let urls = bounds.windows(2).filter_map(|pair| text[pair[0]..pair[1]].split_once("://"));
    // The parameters of a URL are no connection string, but a connection string may have a URL as a value.
    let has_keywords = !Keywords::parse(&text[..bounds[0]]).hosts().is_empty();
    let keywords = libpq.or_else(|| has_keywords.then(|| Keywords::parse(text)));
    let found = keywords.map(of_keywords).into_iter();
    let mut found = Vec::from_iter(found.chain(urls.map(|(scheme, rest)| of_url(scheme, rest))));
    if found.is_empty() {
        // In `localhost:6379,password=a@b`, the `@` ends no login.
        let start = Some(hosts_and_rest(text)).filter(|(hosts, _)| is_local(hosts));
        let servers =
            start.or_else(|| after_login(text)).map_or(Vec::new(), |(hosts, _)| list(hosts));
        found.push(Connection { form: Form::Plain, servers });
    }
    found
}

/// The driver takes a password without escapes, so it looks for the address from the end.
fn of_go(text: &str) -> Option<Connection<'_>> {
    text.rmatch_indices('(').find_map(|(at, _)| {
        let before = text[..at].trim_end_matches(|letter: char| letter.is_ascii_alphanumeric());
        let is_tcp = text[before.len()..at].starts_with("tcp");
        let has_login = before.ends_with('@');
        if !(has_login || is_tcp && (before.is_empty() || before.ends_with("://"))) {
            return None;
        }
        let (address, rest) = text[at + 1..].split_once(')')?;
        (is_tcp || rest.starts_with('/') && !rest.contains('@'))
            .then(|| Connection { form: Form::Go, servers: list(address) })
    })
}

/// `jdbc:oracle:thin:user/password@//db:1521/service`, or `…@db:1521:sid`.
fn of_oracle(text: &str) -> Option<Connection<'_>> {
    let (_, rest) = text.strip_prefix("jdbc:oracle:")?.rsplit_once('@')?;
    let rest = rest.split_once("//").map_or(rest, |(_, rest)| rest);
    let mut address = rest.split(['/', '?']).next()?;
    if !address.starts_with('[') && address.matches(':').count() == 2 {
        (address, _) = address.rsplit_once(':')?;
    }
    Some(Connection { form: Form::Url("oracle"), servers: list(address) })
}

fn of_keywords(keywords: Keywords<'_>) -> Connection<'_> {
    let servers = keywords.hosts().into_iter().flat_map(list).enumerate();
    let servers =
        servers.map(|(index, it)| Written { port: it.port.or(keywords.port(index)), ..it });
    let form = Form::Keywords { names_database: keywords.names_database() };
    Connection { form, servers: servers.collect() }
}

/// A password may have `://` too, so a URL within the text needs a known scheme or a local address.
fn starts_of_urls(text: &str) -> impl Iterator<Item = usize> {
    text.match_indices("://").filter_map(|(at, _)| {
        let before = text[..at].trim_end_matches(|letter: char| {
            letter.is_ascii_alphanumeric() || "+-:".contains(letter)
        });
        let scheme = &text[before.len()..at];
        let is_plain = before.is_empty() && !scheme.contains(':');
        let is_known = scheme.starts_with("http") || kind_of(scheme).is_some();
        (is_plain || is_known || is_local(authority(&text[at + 3..]).0)).then_some(before.len())
    })
}

fn of_url<'a>(scheme: &'a str, rest: &'a str) -> Connection<'a> {
    let form = Form::Url(scheme);
    let Some((hosts, rest)) = after_login(rest) else {
        return Connection { form, servers: Vec::new() };
    };
    let own = list(hosts);
    // In the query of a web address, `host` and `port` may mean anything.
    if kind_of(scheme).is_none() && !hosts.is_empty() {
        return Connection { form, servers: own };
    }
    // PostgreSQL's drivers prefer the parameters. For others, those only supply what is missing.
    let parameters_win = kind_of(scheme) == Some(Some(POSTGRES_PORT));
    let parameters = Keywords::parse(rest);
    let named = Vec::from_iter(parameters.hosts().into_iter().flat_map(list));
    let has_no_host = own.iter().all(|it| it.host.is_empty());
    let servers = if !named.is_empty() && (parameters_win || has_no_host) { &named } else { &own };
    let servers = servers.iter().enumerate().map(|(index, server)| {
        let port = server.port.or_else(|| own.get(index)?.port);
        let parameter = parameters.port(index);
        let port = if parameters_win { parameter.or(port) } else { port.or(parameter) };
        Written { port, ..*server }
    });
    Connection { form, servers: servers.collect() }
}

/// The hosts of a URL without its scheme, and what follows them, if its login is escaped as it should be.
fn authority(url: &str) -> (&str, &str) {
    let end = url.find(['/', '?', ';']).unwrap_or(url.len());
    hosts_and_rest(&url[url[..end].rfind('@').map_or(0, |at| at + 1)..])
}

fn hosts_and_rest(text: &str) -> (&str, &str) {
    text.split_at(text.find(['/', '?', '#', ';', '"', '\'']).unwrap_or(text.len()))
}

fn is_local(hosts: &str) -> bool {
    list(hosts).first().and_then(|it| it.address()?.local_sockets()).is_some()
}

/// Like [`authority`], for any password. `None` if the hosts cannot be told from it.
fn after_login(url: &str) -> Option<(&str, &str)> {
    // Neither of these is part of a password, whatever follows.
    if url.starts_with(['/', ';']) || is_local(authority(url).0) {
        return Some(authority(url));
    }
    let is_option = |at: &usize| {
        url[at + 1..]
            .trim_start_matches(|letter: char| letter.is_alphanumeric() || letter == '_')
            .starts_with('=')
    };
    let options = url.match_indices(['?', ';', ',']).map(|(at, _)| at).find(is_option);
    let (start, options) = url.split_at(options.unwrap_or(url.len()));
    (!options.contains('@'))
        .then(|| hosts_and_rest(&url[start.rfind('@').map_or(0, |at| at + 1)..]))
}

/// `a:1,b:2`, up to the options of StackExchange.Redis. SQL Server writes one server as `tcp:host\instance,1433`.
fn list(text: &str) -> Vec<Written<'_>> {
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let items = text.split(',').map_while(|item| item.split_whitespace().next());
    let mut servers: Vec<Written<'_>> = Vec::new();
    for item in items.take_while(|item| !item.contains('=')) {
        if let Some(last) = servers.last_mut().filter(|it| it.port.is_none() && is_number(item)) {
            last.port = Some(item);
            continue;
        }
        let item = item.strip_prefix("tcp:").filter(|rest| !is_number(rest)).unwrap_or(item);
        let Written { host, port } = Written::split(item);
        servers.push(Written { host: host.split('\\').next().unwrap_or(host), port });
    }
    servers
}
