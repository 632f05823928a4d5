//! Runs the tasks of `xtask-cluster`.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

use portcullis_workspace::cargo;
use xtask::process::Failure;

const PACKAGE: &str = "xtask-cluster";

/// Accepts any arguments, including `--help`. The other binary parses them.
#[derive(clap::Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Arguments {
    /// Call the task with `--help` to list them.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Builds the binary if needed, and returns the command for one of its tasks.
pub(crate) fn command(task: &str) -> Result<Command, Failure> {
    let mut command = Command::new(cargo::debug_binary(PACKAGE, PACKAGE).map_err(Failure::other)?);
    command.arg(task);
    Ok(command)
}

/// Replaces this process with the task, so that it gets the signals and sets the exit code.
pub(crate) fn exec(task: &str, Arguments { arguments }: &Arguments) -> Result<(), Failure> {
    let cause = command(task)?.args(arguments).exec();
    Err(Failure::Start { program: PACKAGE.to_owned(), cause })
}
