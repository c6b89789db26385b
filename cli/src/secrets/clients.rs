//! Finds the passwords that the clients of databases take in short options, as in `mysql -pSECRET`.
//!
//! Such an option means something else to other programs: `-p` is the port of `psql`, and `-a` shows all files in `ls`.
//! So it counts only after the name of its client, which need not come first: `docker exec db mysql -pSECRET`.

use super::scan::is_among;

/// How a client takes a password.
#[derive(Clone, Copy, PartialEq)]
enum Form {
    /// Only joined to this option. After a space, the next word is a database.
    Joined(&'static str),
    /// Joined to this option, or as the next word.
    Option(&'static str),
    /// As `user/password@database`.
    Login,
}

/// The names of the clients, and how they take a password.
const CLIENTS: [(&str, Form); 6] = [
    (
        "mysql mysqladmin mysqlbinlog mysqlcheck mysqldump mysqlimport mysqlpump mysqlsh mysqlshow \
         mysqlslap mariadb mariadb-admin mariadb-binlog mariadb-check mariadb-dump mariadb-import \
         mariadb-show mariadb-slap mycli",
        Form::Joined("-p"),
    ),
    (
        "mongo mongosh mongodump mongoexport mongofiles mongoimport mongorestore mongostat cqlsh \
         cypher-shell rabbitmqadmin mycli",
        Form::Option("-p"),
    ),
    ("sqlcmd osql bcp tsql mssql-cli", Form::Option("-P")),
    ("redis-cli redis-benchmark valkey-cli valkey-benchmark keydb-cli iredis", Form::Option("-a")),
    ("vsql", Form::Option("-w")),
    ("sqlplus sqlldr expdp impdp", Form::Login),
];

/// A password in a command.
pub(super) struct Password<'a> {
    /// What stands before it in a printed command.
    pub(super) before: &'a str,
    /// Whether a space follows `before`.
    pub(super) is_next_word: bool,
    pub(super) value: &'a str,
}

/// The passwords in the words of a command, or of several commands.
pub(super) fn passwords<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<Password<'a>> {
    let mut passwords = Vec::new();
    let mut forms = Vec::new();
    let mut previous = "";
    for word in words {
        passwords.extend(forms.iter().find_map(|form| password(*form, previous, word)));
        let program = word.rsplit(['/', '(', '`', '$', ';', '|', '&']).next().unwrap_or(word);
        let named = CLIENTS.iter().filter(|(names, _)| is_among(names, program));
        let named: Vec<Form> = named.map(|(_, form)| *form).collect();
        let ends_command = word.ends_with(';') || matches!(word, "&&" | "||" | "|");
        if ends_command {
            forms.clear();
        }
        // The name of a client may also be that of a host or a database, as in `mongosh --host mysql`.
        for form in named {
            if !forms.contains(&form) {
                forms.push(form);
            }
        }
        previous = word;
    }
    passwords
}

fn password<'a>(form: Form, previous: &'a str, word: &'a str) -> Option<Password<'a>> {
    let (before, value, is_next_word) = match form {
        Form::Option(option) if previous == option && !word.starts_with('-') => {
            (option, word, true)
        }
        Form::Joined(option) | Form::Option(option) => (option, word.strip_prefix(option)?, false),
        Form::Login => {
            let login = word.rsplit_once('@').map_or(word, |(login, _)| login);
            let (user, password) =
                login.split_once('/').filter(|_| !word.starts_with(['/', '@']))?;
            (&word[..=user.len()], password, false)
        }
    };
    // In a script, `$PASSWORD` only says where the password is.
    let value = value.trim_end_matches(';');
    let is_given = !value.is_empty() && !value.trim_start_matches('"').starts_with('$');
    is_given.then_some(Password { before, is_next_word, value })
}

/// The words of a script or a line of output, as slices of it. A word keeps its quotes, and the spaces within them.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut quote = None;
    let is_gap = move |letter: char| {
        if quote == Some(letter) {
            quote = None;
        } else if quote.is_none() && matches!(letter, '\'' | '"') {
            quote = Some(letter);
        }
        quote.is_none() && letter.is_whitespace()
    };
    text.split(is_gap).filter(|word| !word.is_empty())
}

/// The passwords in a script or a line of output, as slices of it and without their quotes. That includes a command
/// within quotes, as in `sh -c 'mysql -pSECRET'`, and a list of arguments as Python prints it.
pub(super) fn passwords_in_text(text: &str) -> Vec<&str> {
    let unquoted = |word| str::trim_matches(word, ['\'', '"', '[', ']', ',']);
    let by_spaces = text.split_whitespace().map(unquoted);
    let found = passwords(words(text)).into_iter().chain(passwords(by_spaces));
    found.map(|password| password.value.trim_matches(['\'', '"'])).collect()
}
