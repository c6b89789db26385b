//! The project file, `leasehold.toml`. Its options are read by the parser of the command line, so both have the
//! same names and rules.

use std::error::Error;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, FromArgMatches};
use leasehold_failures::remedy_for_syntax;
use leasehold_model::description::{Document, Field, InvalidFile};
use leasehold_processes::variables::{RESERVED, expand};
use leasehold_program_tester::Hazard;

use super::args::{Settings, TestArgs};
use super::selection::Test;
use crate::exit::Failure;
use crate::input::{InputKind, read_text};
use crate::secrets;

const FILE_NAME: &str = "leasehold.toml";
const VERSION: &str = "1";
const TOP_FIELDS: [&str; 5] = ["version", "test", "save", "junit", "html"];
/// The fields of a test, beside its options.
const OWN_FIELDS: [&str; 3] = ["command", "directory", "env"];
const EXAMPLE: &str = "a table such as [test.jobs], with command = \"python3 job.py\"";
#[derive(Debug, Default)]
pub(super) struct Project {
    /// At least one, in the order of the file.
    pub(super) tests: Vec<Test>,
    pub(super) save: Option<PathBuf>,
    pub(super) junit: Option<PathBuf>,
    pub(super) html: Option<PathBuf>,
}

impl Project {
    /// `None` for a command without a name, which never depends on a file.
    pub(super) fn of(args: &TestArgs) -> Result<Option<Project>, Failure> {
        if !args.command.is_empty() && args.names.is_empty() && args.project.is_none() {
            return Ok(None);
        }
        let path = args.project.clone().or_else(find).ok_or_else(|| {
            Failure::Argument(format!(
                "there is no {FILE_NAME}; write your command after --, as in `leasehold test -- \
                 python3 job.py`, or create that file with version = {VERSION} and {EXAMPLE}"
            ))
        })?;
        let text = read_text(&path)?;
        let project = parse(&text, path.parent().unwrap_or(Path::new(""))).map_err(|error| {
            let failure = Failure::Input { path: path.clone(), reason: error.to_string() };
            InputKind::Project.or_neighbour(&path, failure)
        })?;
        for test in &project.tests {
            let variables =
                test.variables.iter().map(|(name, value)| format!("{name}={value}").into());
            let words = ["--".into()].into_iter().chain(variables).chain(test.command.clone());
            test.settings
                .work
                .iter()
                .for_each(|work| secrets::remember(&["--work".into(), work.into()]));
            for (name, value) in test.settings.race_options() {
                secrets::remember(&[format!("--{name}").into(), value.into()]);
            }
            secrets::remember(&words.collect::<Vec<OsString>>());
        }
        Ok(Some(project))
    }
}

/// The report that a project file names, even if it is invalid: an earlier pass must not stay there.
pub(crate) fn junit_of_project(path: Option<PathBuf>) -> Option<PathBuf> {
    let path = path.or_else(find).filter(|path| path.is_file())?;
    let text = read_text(&path).ok()?;
    let mut top = text.lines().take_while(|line| !line.trim_start().starts_with('['));
    // Each line by itself, because a syntax error can swallow the next ones.
    let name = top.find_map(|line| text_of(&Document::parse(line).ok()?.root().get("junit")).ok());
    Some(path.parent()?.join(name?))
}

/// A file outside the repository may be somebody else's, and its command must not run.
fn find() -> Option<PathBuf> {
    let here = std::env::current_dir().ok()?;
    let levels = here.ancestors().position(|folder| folder.join(".git").exists()).unwrap_or(0);
    (0..=levels).map(|up| PathBuf::from("../".repeat(up) + FILE_NAME)).find(|path| path.exists())
}

/// A sentence with the known name that is most like this one, or else with all.
pub(super) fn suggestion(name: &str, known: &[&str]) -> String {
    let name = format!("{name:.100}").to_lowercase();
    let rated = known.iter().map(|known| (strsim::jaro_winkler(known, &name), known));
    match rated.max_by(|one, other| one.0.total_cmp(&other.0)) {
        Some((0.75.., known)) => format!("did you mean `{known}`?"),
        _ => format!("choose one of {}.", known.join(", ")),
    }
}

fn invalid(field: &Field<'_>, rule: &str) -> InvalidFile {
    InvalidFile { line: field.line(), problem: format!("`{:.100}` {rule}", field.name()) }
}

fn unknown(field: &Field<'_>, known: &[&str]) -> InvalidFile {
    invalid(field, &format!("is no field; {}", suggestion(field.name(), known)))
}

fn text_of(field: &Field<'_>) -> Result<String, InvalidFile> {
    let rule = match field.scalar() {
        Some(text) if text.contains('\0') => "has a zero byte; remove it",
        Some(text) => return Ok(text),
        None if field.name() == "allow" && field.fields().is_some() => {
            "has a table; write \"works_after_pause@orders:*\""
        }
        None => "takes a text in quotes or a number",
    };
    Err(invalid(field, rule))
}

/// A single value is a list of one.
fn list_of(field: &Field<'_>) -> Result<Vec<String>, InvalidFile> {
    let Ok(Some(items)) = field.items() else { return Ok(vec![text_of(field)?]) };
    items.iter().map(text_of).collect()
}

fn table_of<'a>(field: &Field<'a>, example: &str) -> Result<Vec<Field<'a>>, InvalidFile> {
    field.fields().ok_or_else(|| invalid(field, &format!("is out of place; write {example}")))
}

fn options() -> clap::Command {
    Settings::augment_args(clap::Command::new("test").no_binary_name(true))
}

fn fields_of_test(options: &clap::Command) -> Vec<&str> {
    OWN_FIELDS.into_iter().chain(options.get_arguments().filter_map(clap::Arg::get_long)).collect()
}

/// Paths start at `root`.
fn parse(text: &str, root: &Path) -> Result<Project, InvalidFile> {
    let document = Document::parse(text).map_err(|InvalidFile { line, problem }| {
        let remedy = remedy_for_syntax(&problem, text.lines().nth(line - 1).unwrap_or_default());
        let remedy = remedy.map_or(String::new(), |remedy| format!("; {remedy}"));
        InvalidFile { line, problem: format!("invalid TOML: {problem}{remedy}") }
    })?;
    let top = document.root();
    let version = top.get("version");
    if version.is_set() && text_of(&version)? != VERSION {
        let rule = format!(
            "is {}, and this program reads {VERSION}; correct it, or upgrade leasehold",
            text_of(&version)?
        );
        return Err(invalid(&version, &rule));
    }
    let mut project = Project::default();
    for field in top.fields().unwrap_or_default() {
        match field.name() {
            "version" => {}
            "save" => project.save = Some(root.join(text_of(&field)?)),
            "junit" => project.junit = Some(root.join(text_of(&field)?)),
            "html" => project.html = Some(root.join(text_of(&field)?)),
            "test" => {
                let tests = table_of(&field, EXAMPLE)?;
                project.tests = tests.iter().map(|it| test(it, root)).collect::<Result<_, _>>()?;
            }
            name if fields_of_test(&options()).contains(&name) => {
                return Err(invalid(
                    &field,
                    "belongs to a test; move it below a line such as [test.jobs]",
                ));
            }
            _ => return Err(unknown(&field, &TOP_FIELDS)),
        }
    }
    if !version.is_set() {
        let problem = format!("the version is missing; begin the file with version = {VERSION}");
        return Err(InvalidFile { line: 1, problem });
    }
    if project.tests.is_empty() {
        return Err(InvalidFile { line: 1, problem: format!("there is no test; add {EXAMPLE}") });
    }
    Ok(project)
}

fn test(table: &Field<'_>, root: &Path) -> Result<Test, InvalidFile> {
    // The name becomes a folder, and a word of commands.
    let is_plain = |letter: char| letter.is_alphanumeric() || "-_".contains(letter);
    if !table.name().starts_with(char::is_alphanumeric) || !table.name().chars().all(is_plain) {
        return Err(invalid(
            table,
            "is no name for a test; use letters and digits, with - or _ between",
        ));
    }
    let mut test =
        Test { name: Some(table.name().to_owned()), root: root.to_owned(), ..Test::default() };
    let mut words = Vec::new();
    for field in table_of(table, EXAMPLE)? {
        match field.name() {
            "command" => test.command = command(&field)?.into_iter().map(OsString::from).collect(),
            "directory" => {
                test.subdirectory = text_of(&field)?.into();
                if !test.directory().is_dir() {
                    let rule = format!(
                        "is {:?}, which is no directory; paths start at this file",
                        text_of(&field)?
                    );
                    return Err(invalid(&field, &rule));
                }
            }
            "env" => {
                let variables = table_of(&field, "env = { LOCK_TTL = \"2s\" }")?;
                test.variables = variables.iter().map(variable).collect::<Result<_, _>>()?;
            }
            name if TOP_FIELDS.contains(&name) => {
                return Err(invalid(&field, "is for all tests; move it above the first of them"));
            }
            _ => test.settings = with_option(&mut words, &field)?,
        }
    }
    let settings = &mut test.settings;
    if test.command.first().is_none_or(|program| program.is_empty()) {
        return Err(invalid(
            table,
            "has no command; add one, such as command = \"python3 job.py\"",
        ));
    }
    if settings.excludes_replay() && !settings.replay.is_empty() {
        return Err(invalid(
            table,
            "has `replay`, which excludes `key`, `require` and `explore`; make two tests",
        ));
    }
    let server = settings.server.iter_mut().filter(|path| path.components().count() > 1);
    let paths = settings.replay.iter_mut().chain(&mut settings.description).chain(server);
    paths.for_each(|path| *path = root.join(&path));
    Ok(test)
}

fn command(field: &Field<'_>) -> Result<Vec<String>, InvalidFile> {
    let Some(line) = field.as_str() else { return list_of(field) };
    let words = shlex::split(&text_of(field)?)
        .ok_or_else(|| invalid(field, "has an open quote; close it"))?;
    let needs_shell =
        has_shell_syntax(line.trim()) || words.first().is_some_and(|word| word.contains('='));
    Ok(if needs_shell { vec!["sh".to_owned(), "-c".to_owned(), line.to_owned()] } else { words })
}

/// Whether a shell would do more with a line than split it into words.
fn has_shell_syntax(line: &str) -> bool {
    let mut quote = None;
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if open == letter => quote = None,
            (Some('\''), _) => {}
            (_, '\\') => drop(letters.next()),
            (_, '$' | '`') | (None, '|' | '&' | ';' | '<' | '>' | '(' | '*' | '?' | '~' | '\n') => {
                return true;
            }
            (None, '\'' | '"') => quote = Some(letter),
            _ => {}
        }
    }
    false
}

fn variable(field: &Field<'_>) -> Result<(String, String), InvalidFile> {
    let value = text_of(field)?;
    let rest = expand(&value, |name| RESERVED.contains(&name).then(String::new));
    if field.name().is_empty() || field.name().contains(['=', '\0']) {
        let problem = "the name of a variable is empty or has a =; write NAME = \"value\"";
        Err(InvalidFile { line: field.line(), problem: problem.to_owned() })
    } else if RESERVED.contains(&field.name()) {
        Err(invalid(field, "is set by `test` for each run; remove it"))
    } else if RESERVED.iter().any(|name| rest.replace("${", "$").contains(&format!("${name}"))) {
        // The program would not get the address of the test's server.
        Err(invalid(
            field,
            "is not expanded in this form; write only the name between braces, as in ${REDIS_URL}",
        ))
    } else {
        Ok((field.name().to_owned(), value))
    }
}

/// Adds a field to the `words` of a command line, and reads that. Conflicts get a message of their own.
fn with_option(words: &mut Vec<String>, field: &Field<'_>) -> Result<Settings, InvalidFile> {
    let options = options()
        .mut_args(|option| option.conflicts_with(clap::builder::Resettable::<clap::Id>::Reset));
    let option = options.get_arguments().find(|option| option.get_long() == Some(field.name()));
    let option = option.ok_or_else(|| unknown(field, &fields_of_test(&options)))?;
    let values = if !option.get_action().takes_values() {
        let is_set = field.as_bool();
        let is_set = is_set.ok_or_else(|| invalid(field, "takes true or false, without quotes"))?;
        words.extend(is_set.then(|| format!("--{}", field.name())));
        Vec::new()
    } else if ["allow", "require"].contains(&field.name()) {
        list_of(field)?.iter().flat_map(|values| values.split(',')).map(with_present_name).collect()
    } else if matches!(option.get_action(), clap::ArgAction::Append) {
        list_of(field)?
    } else {
        vec![text_of(field)?]
    };
    words.extend(values.iter().map(|it| format!("--{}={it}", field.name())));
    let matches = options.try_get_matches_from(&*words);
    matches.and_then(|matches| Settings::from_arg_matches(&matches)).map_err(|error| {
        let rule = error.source().map_or("write a value".to_owned(), ToString::to_string);
        invalid(field, &format!("is \"{:.100}\": {rule}", values.join(", ")))
    })
}

/// A value such as `works_after_pause@cache:*`, in which a former name of the hazard is replaced.
fn with_present_name(value: &str) -> String {
    let (name, locks) = value.split_at(value.find('@').unwrap_or(value.len()));
    match Hazard::try_from(name.to_owned()) {
        Ok(hazard) => format!("{hazard}{locks}"),
        Err(_) => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const FILE: &str = r#"version = 1
junit = "results.xml"

[test.worker]
command = "node 'my worker.js'"
for = "8s"
nodes = 3
work = '^charging \d+'
require = "all"
allow = ["no_ttl", "works_after_pause@cache:*"]
env = { LOCK_TTL = 2 }

[test.again]
command = ["./job", "$1"]
replay = "plans"
description = "lock.toml"
"#;

    #[test]
    fn a_file_may_have_former_names_of_hazards_but_an_option_may_not() {
        let text = "version = 1\n[test.a]\ncommand = 'job'\nallow = 'residue,two workers@cache:*'";
        let project = parse(text, Path::new("")).unwrap();
        let allowed = project.tests[0].settings.allow.iter().map(ToString::to_string);
        assert_eq!(Vec::from_iter(allowed), ["no_ttl", "works_after_expiry@cache:*"]);
        let error = options().try_get_matches_from(["--allow=residue"]).unwrap_err().to_string();
        assert!(error.contains("it is now called no_ttl"), "{error}");
    }

    #[test]
    fn tests_keep_their_order_and_paths_start_at_the_file() {
        let project = parse(FILE, Path::new("..")).unwrap();
        let [worker, again] = &project.tests[..] else { panic!("{project:?}") };
        assert_eq!(worker.command, ["node", "my worker.js"]);
        assert_eq!(worker.settings.service_time, Some(Duration::from_secs(8)));
        assert_eq!((worker.nodes(), &*worker.variables["LOCK_TTL"]), (3, "2"));
        assert_eq!(worker.settings.allow[1].to_string(), "works_after_pause@cache:*");
        assert_eq!(again.command, ["./job", "$1"]);
        assert_eq!(again.settings.replay, [Path::new("../plans")]);
        assert_eq!(again.settings.description.as_deref(), Some(Path::new("../lock.toml")));
        assert_eq!(project.junit.unwrap(), Path::new("../results.xml"));
    }

    #[test]
    fn every_field_of_0_1_2_keeps_its_meaning() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/d72e991");
        let text = read_text(&root.join("project-every-field.toml")).unwrap();
        let Project { tests, save, junit, html } = parse(&text, &root).unwrap();
        let outputs = ["results", "results/test.xml", "results/test.html"];
        assert_eq!([save, junit, html], outputs.map(|path| Some(root.join(path))));

        let [worker, fixed] = &tests[..] else { panic!("{tests:?}") };
        assert_eq!(worker.command, ["false", "two words"]);
        assert_eq!(worker.directory(), root.join("plans"));
        assert_eq!(Vec::from_iter(worker.variables.values()), ["0.5", "2", "true", "$HOME é"]);
        assert_eq!(fixed.name.as_deref(), Some("fixed-port_2"));
        for (test, line) in [
            (
                worker,
                r"--for 8s --nodes 3 --work '^charging \d+' --explore 2 --jobs 4 --patience 3s
                --timeout 1m --server redis --key orders:* --key lock:? --require all
                --allow no_ttl,works_after_pause@cache:*",
            ),
            (fixed, "--port 16379 --key orders:* --require two_holders,key_left"),
        ] {
            let matches = options().try_get_matches_from(shlex::split(line).unwrap()).unwrap();
            let expected = Settings::from_arg_matches(&matches).unwrap();
            assert_eq!(format!("{:?}", test.settings), format!("{expected:?}"));
        }
    }

    /// A replay takes its fault and its copies from the plan, so it would not notice if these fields were ignored.
    #[test]
    fn the_faults_and_copies_of_0_1_4_keep_their_meaning() {
        let text = include_str!("../../../tests/released/26d07f72/leasehold.toml");
        let tests = parse(text, Path::new("")).unwrap().tests;
        let settings = tests.into_iter().map(|test| Settings::default().or(test.settings));
        let read = Vec::from_iter(settings.map(|it| (it.crash, it.fail_requests, it.copies)));
        assert_eq!(read[..3], [(true, false, None), (false, true, None), (false, false, Some(3))]);
    }

    #[test]
    fn the_command_line_wins() {
        let file = parse(FILE, Path::new("")).unwrap().tests.remove(0).settings;
        let allow = vec!["fails_open".parse().unwrap()];
        let merged = Settings { nodes: Some(1), allow, ..Settings::default() }.or(file.clone());
        assert_eq!((merged.nodes, merged.allow.len(), merged.require.len()), (Some(1), 1, 1));
        let replay = Settings { replay: vec!["a".into()], ..Settings::default() }.or(file);
        assert!(replay.require.is_empty() && replay.service_time.is_some());
    }

    #[test]
    fn only_what_needs_a_shell_gets_one() {
        for line in ["make && ./job", "job \"$REDIS_URL\"", "pytest test_*.py", "a\nb"] {
            assert!(has_shell_syntax(line), "{line}");
        }
        for line in ["go test -run 'A|B$' ./...", "job \"a; b\" \\$1 \\\n c"] {
            assert!(!has_shell_syntax(line), "{line}");
        }
    }

    #[test]
    fn mistakes_are_refused_with_their_line_and_remedy() {
        for (from, to, line, message) in [
            ("require", "requrie", 9, "`requrie` is no field; did you mean `require`?"),
            ("[test.again", "[tests.again", 13, "did you mean `test`?"),
            ("version", "verison", 1, "did you mean `version`?"),
            ("version = 1", "new = 1\nversion = 2", 2, "upgrade leasehold"),
            ("version = 1", "", 1, "begin the file with version = 1"),
            ("junit", "work", 2, "belongs to a test"),
            ("replay", "html", 15, "is for all tests"),
            ("nodes = 3", "nodes = 0", 7, "`nodes` is \"0\": 0 is not in 1..=9"),
            ("nodes = 3", "nodes = [1, 3]", 7, "takes a text in quotes or a number"),
            ("no_ttl", "no_tll", 10, "is not a hazard"),
            ("cache:*", "", 10, "no lock follows the @"),
            ("'^charging \\d+'", "\"\\d\"", 8, "single quotes"),
            ("js'", "js", 5, "open quote"),
            ("\"8s\"", "“8s”", 6, "curly quotes"),
            ("version = 1", "```toml\nversion = 1", 1, "Markdown fence"),
            ("LOCK_TTL", "REDIS_URL", 11, "is set by `test`"),
            ("= 2", "= '$REDIS_URL/1'", 11, "is not expanded"),
            ("test.again", "test.'../a'", 13, "is no name for a test"),
            ("[\"./job\", \"$1\"]", "[]", 13, "has no command"),
            ("replay", "explore = 1\nreplay", 13, "make two tests"),
            ("replay", "directory", 15, "which is no directory"),
        ] {
            let text = FILE.replace(from, to);
            let error = parse(&text, Path::new("")).unwrap_err();
            assert!(error.problem.contains(message), "{to}: {error}");
            assert_eq!(error.line, line, "{to}");
        }
    }
}
