//! `portcullis man`: generates man pages from the help texts.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Command, CommandFactory};
use clap_mangen::roff::{Roff, roman};
use portcullis_controller::FatalError;

use crate::cli::Cli;
use crate::exit::Outcome;

/// Write a man page for each command
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  portcullis man ~/.local/share/man/man1")]
pub(crate) struct Man {
    /// The directory to write to; it is created if needed
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

impl Man {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let directory = &self.directory;
        write_pages(directory)
            .map_err(|error| FatalError::new(format!("cannot write to {}: {error}", directory.display())))?;
        Ok(Outcome::Clean)
    }
}

/// Writes a page for each visible subcommand, and one for `portcullis` itself.
fn write_pages(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let mut cli = Cli::command().disable_help_subcommand(true);
    cli.build();

    for command in cli.get_subcommands().filter(|command| !command.is_hide_set()) {
        write_page(command, directory)?;
    }
    write_page(&cli, directory)
}

fn write_page(command: &Command, directory: &Path) -> io::Result<()> {
    // The text after the options is rendered separately, because the library would reflow its examples and put them
    // under the heading "EXTRA".
    let man = clap_mangen::Man::new(command.clone().after_help(None))
        .source(concat!("portcullis ", env!("CARGO_PKG_VERSION")));
    let mut page = Vec::new();
    man.render(&mut page)?;

    let text = command.get_after_help().map_or_default(ToString::to_string);
    notes_and_examples(&text).to_writer(&mut page)?;
    fs::write(directory.join(man.get_filename()), page)
}

/// Renders the text that follows the options in `--help`. Paragraphs with indented lines are examples.
fn notes_and_examples(text: &str) -> Roff {
    let is_example = |paragraph: &&str| paragraph.lines().any(|line| line.starts_with(' '));
    let (examples, notes): (Vec<_>, Vec<_>) = text.split_terminator("\n\n").partition(is_example);

    let mut roff = Roff::new();
    if !notes.is_empty() {
        roff.control("SH", ["NOTES"]).text([roman(notes.join("\n\n"))]);
    }
    if !examples.is_empty() {
        let examples = roman(examples.join("\n\n").trim_start_matches("Examples:\n"));

        // Between `.nf` and `.fi`, roff keeps the lines as they are.
        roff.control("SH", ["EXAMPLES"]).control("nf", []).text([examples]).control("fi", []);
    }
    roff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_keep_their_lines_and_other_paragraphs_are_notes() {
        let rendered = notes_and_examples("Before.\n\nExamples:\n  one\n  two\n\nAfter.").to_roff();
        assert_eq!(rendered, ".SH NOTES\nBefore.\n\nAfter.\n.SH EXAMPLES\n.nf\n  one\n  two\n.fi\n");
        assert_eq!(notes_and_examples("").to_roff(), "");
    }
}
