//! `leasehold man`: writes the man pages.

use std::path::PathBuf;

use crate::exit::{ExitStatus, Failure, print_line};
use crate::layout::shell_word;
use crate::output::write;

/// Options of `leasehold man`.
#[derive(clap::Args, Debug)]
pub(crate) struct ManArgs {
    /// The folder, such as ~/.local/share/man/man1
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

/// Runs `leasehold man`.
pub(crate) fn run(args: &ManArgs, program: clap::Command) -> Result<ExitStatus, Failure> {
    // Man pages have no text before the options.
    let pages = program.mut_subcommands(|command| {
        let parts = command.get_before_help().into_iter().chain(command.get_after_help());
        let text = parts.map(ToString::to_string).collect::<Vec<_>>().join("\n\n");
        command.after_help(text)
    });
    let mut pages = pages.disable_help_subcommand(true);
    pages.build();
    write_pages(&pages, &args.folder)?;
    print_line(format!(
        "Written. To read one: man {}",
        shell_word(&args.folder.join("leasehold.1"))
    ));
    Ok(ExitStatus::Success)
}

/// Writes the man pages of a command and of its subcommands.
fn write_pages(command: &clap::Command, folder: &std::path::Path) -> Result<(), Failure> {
    let page = clap_mangen::Man::new(command.clone());
    let path = folder.join(page.get_filename());
    let mut text = Vec::new();
    page.render(&mut text).map_err(|error| Failure::Write { path: path.clone(), error })?;
    write(&path, &String::from_utf8_lossy(&text))?;
    let mut shown = command.get_subcommands().filter(|command| !command.is_hide_set());
    shown.try_for_each(|command| write_pages(command, folder))
}
