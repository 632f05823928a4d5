//! The command reference, from `--help`. An option that several commands have is described once.

use std::collections::BTreeMap;
use std::fmt::Write;

use clap::{Arg, Command, CommandFactory};

use crate::cli::Cli;

/// For each option seen so far, the name of the first command that has it. Options are identified by their
/// [`option_identity`].
type Described<'c> = BTreeMap<String, &'c str>;

/// The text of `commands.md`.
pub(super) fn page() -> String {
    let mut page = String::from(
        "# Commands\n\n<!-- Generated from the source by `cargo xtask docs`. -->\n\n\
         Exit codes: 0 success, 1 invalid input or a failure, 2 usage error. Output is coloured on a terminal\n\
         only, and not with `NO_COLOR`.\n",
    );
    let mut cli = Cli::command();
    cli.build();

    let mut described = Described::new();
    for command in cli.get_subcommands() {
        if !command.is_hide_set() && command.get_name() != "help" {
            section(&mut page, command, &mut described);
        }
    }
    page
}

/// Appends the help of one command to `page`. An option that an earlier command has too is left out of the help. It is
/// listed below the help instead, with a link to that earlier command.
fn section<'c>(page: &mut String, command: &'c Command, described: &mut Described<'c>) {
    let name = command.get_name();
    let mut hidden = Vec::new();
    let mut repeated: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for option in command.get_arguments().filter(|option| !option.is_hide_set()) {
        let Some(long) = option.get_long().filter(|long| *long != "help") else { continue };
        let first_command = *described.entry(option_identity(option)).or_insert(name);
        if first_command != name {
            hidden.push(option.get_id());
            repeated.entry(first_command).or_default().push(format!("`--{long}`"));
        }
    }

    let hide = |option: Arg| if hidden.contains(&option.get_id()) { option.hide(true) } else { option };
    let mut shown = command.clone().term_width(100).mut_args(hide);

    let _ = write!(page, "\n## portcullis {name}\n\n```text\n");
    for line in shown.render_help().to_string().lines() {
        let _ = writeln!(page, "{}", line.trim_end());
    }
    page.push_str("```\n");
    for (first_command, options) in repeated {
        let _ = writeln!(
            page,
            "\nAs for [`{first_command}`](#portcullis-{first_command}): {}.",
            options.join(", ")
        );
    }
}

/// Everything that `--help` says about an option, as one string. It is never shown, and only serves to recognize the
/// same option in another command.
fn option_identity(option: &Arg) -> String {
    let values: Vec<_> =
        option.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
    let help = option.get_help().map(ToString::to_string);
    format!("{:?} {option} {help:?} {:?} {values:?}", option.get_short(), option.get_default_values())
}
