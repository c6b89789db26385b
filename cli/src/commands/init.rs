//! `leasehold init`: writes a commented description of a lock, from a template or from a running program.

use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use leasehold_model::description::{Library, template};
use strum::VariantArray;

use crate::exit::{ExitStatus, Failure, print_verbatim};
use crate::layout::shell_word;
use crate::output::write;
use crate::report::Report;

/// Options of `leasehold init`.
#[derive(clap::Args, Debug)]
pub(crate) struct InitArgs {
    /// The lock library that your code uses, which is optional with a command
    #[cfg_attr(servers, arg(required_unless_present = "command"))]
    #[cfg_attr(not(servers), arg(required = true))]
    #[arg(long, value_name = "NAME",
        ignore_case = true,
        value_parser = PossibleValuesParser::new(Library::VARIANTS.iter().copied().map(with_aliases))
            .try_map(|name| name.parse::<Library>()))]
    library: Option<Library>,
    /// The file to write, which must not exist; - for standard output
    #[arg(default_value = "lock.toml")]
    file: PathBuf,
    // These also read `--json`, so they come before the field that consumes it.
    #[cfg(servers)]
    #[command(flatten)]
    program: super::test::ProgramArgs,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// A description that is ready to be written.
pub(crate) struct Draft {
    pub(crate) text: String,
    /// What was learned from the program, if one has run.
    pub(crate) notes: Vec<String>,
    /// What was learned, as the fields that `--json` adds.
    pub(crate) json: serde_json::Value,
}

fn with_aliases(library: Library) -> PossibleValue {
    PossibleValue::new(library.name()).aliases(library.aliases())
}

/// Runs the command.
pub(crate) fn run(args: &InitArgs) -> Result<ExitStatus, Failure> {
    let library = args.library.unwrap_or(Library::Custom);
    #[cfg(servers)]
    if args.program.is_given() {
        // A bad path must cost no run.
        ensure_new(args)?;
        let folder = args.file.parent().filter(|folder| !folder.as_os_str().is_empty());
        folder.map(crate::output::check_folder).transpose()?;
        return args.program.describe(library)?.map_or_else(Ok, |draft| save(args, draft));
    }
    save(args, Draft { text: template(library), notes: Vec::new(), json: serde_json::json!({}) })
}

fn ensure_new(args: &InitArgs) -> Result<(), Failure> {
    if args.file.as_os_str() == "-" || args.file.symlink_metadata().is_err() {
        return Ok(());
    }
    let example = match args.library {
        Some(library) => format!("--library {} FILE", library.name()),
        None => "FILE -- COMMAND".to_owned(),
    };
    let file = shell_word(&args.file);
    Err(Failure::Argument(format!(
        "{file} exists and is left as it is; name another file: leasehold init {example}"
    )))
}

fn save(args: &InitArgs, Draft { text, notes, mut json }: Draft) -> Result<ExitStatus, Failure> {
    json["file"] = args.file.to_string_lossy().into();
    json["text"] = text.as_str().into();
    let mut report = Report::new(json);
    if args.file.as_os_str() == "-" {
        print_verbatim(if args.json { report.json()? } else { text.trim_end().to_owned() });
        return Ok(ExitStatus::Success);
    }
    ensure_new(args)?;
    write(&args.file, &text)?;
    let file = shell_word(&args.file);
    if notes.is_empty() {
        report.text(format!("Wrote {file}. Change it to match your code, then run:"));
    } else {
        report.text(format!("Wrote {file}. Its comments say how each value is known."));
        notes.iter().for_each(|note| report.text(note));
        report.text("Next, run:");
    }
    report.code(format!("leasehold check {file}"));
    report.print(args.json)?;
    Ok(ExitStatus::Success)
}
