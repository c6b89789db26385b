//! `leasehold init`: writes a commented description of a lock.

use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use leasehold_model::description::{Library, template};

use crate::exit::{ExitStatus, Failure, print_verbatim};
use crate::layout::shell_word;
use crate::output::write;
use crate::report::Report;

/// Options of `leasehold init`.
#[derive(clap::Args, Debug)]
pub(crate) struct InitArgs {
    /// The lock library that your code uses
    #[arg(long, value_name = "NAME",
        ignore_case = true,
        value_parser = PossibleValuesParser::new(Library::ALL.map(with_aliases))
            .try_map(|name| name.parse::<Library>()))]
    library: Library,
    /// The file to write, which must not exist; - for standard output
    #[arg(default_value = "lock.toml")]
    file: PathBuf,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

fn with_aliases(library: Library) -> PossibleValue {
    PossibleValue::new(library.name()).aliases(library.aliases())
}

/// Runs the command.
pub(crate) fn run(args: &InitArgs) -> Result<ExitStatus, Failure> {
    let text = template(args.library);
    let file = shell_word(&args.file);
    let mut report =
        Report::new(serde_json::json!({ "file": args.file.to_string_lossy(), "text": text }));
    if args.file.as_os_str() == "-" {
        print_verbatim(if args.json { report.json()? } else { text.trim_end().to_owned() });
        return Ok(ExitStatus::Success);
    }
    if args.file.symlink_metadata().is_ok() {
        return Err(Failure::Argument(format!(
            "{file} exists and is left as it is; name another file: leasehold init --library {} FILE",
            args.library.name()
        )));
    }
    write(&args.file, &text)?;
    report.text(format!("Wrote {file}. Change it to match your code, then run:"));
    report.code(format!("leasehold check {file}"));
    report.print(args.json)?;
    Ok(ExitStatus::Success)
}
