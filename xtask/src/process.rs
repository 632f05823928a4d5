//! Running external commands, and the error type of all tasks.

use std::path::PathBuf;
use std::process::{Child, Command, ExitCode, Stdio};

pub use portcullis_workspace::cargo::command as cargo;
pub use portcullis_workspace::{root, target_directory};

/// Why a task failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A program could not be started.
    #[error("cannot start `{program}`: {cause}")]
    Start {
        /// Its name.
        program: String,
        /// Why.
        cause: std::io::Error,
    },
    /// A program exited with an error.
    #[error("`{command}` failed")]
    Exit {
        /// The command as it was run.
        command: String,
    },
    /// A file could not be read or written.
    #[error("{path}: {cause}")]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        cause: std::io::Error,
    },
    /// A program or a privilege is missing. The text says how to get it.
    #[error("{0}")]
    Missing(String),
    /// Any other error.
    #[error("{0}")]
    Other(String),
}

impl Failure {
    /// A failure with only a message.
    pub fn other(cause: impl std::fmt::Display) -> Failure {
        Failure::Other(cause.to_string())
    }

    /// A failure to read or write a file.
    pub fn file(path: impl Into<PathBuf>) -> impl FnOnce(std::io::Error) -> Failure {
        let path = path.into();
        move |cause| Failure::File { path, cause }
    }
}

/// A command at the workspace's root.
#[must_use]
pub fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(root());
    command
}

/// Whether this is a CI run, in which nothing may be skipped.
#[must_use]
pub fn is_ci() -> bool {
    std::env::var("CI").as_deref() == Ok("true")
}

/// Whether this process may install packages and start clusters.
///
/// # Errors
/// When `id` fails.
pub fn is_root() -> Result<bool, Failure> {
    Ok(output(&mut command("id", &["-u"]))?.trim() == "0")
}

/// Prints a task's failure, if any, and returns the exit code.
pub fn exit_code(result: Result<(), Failure>) -> ExitCode {
    let Err(failure) = result else { return ExitCode::SUCCESS };
    eprintln!("xtask: {failure}");
    ExitCode::FAILURE
}

/// Runs a command to its end, its output shown.
///
/// # Errors
/// When it cannot be started or exits with another code than 0.
pub fn run(command: &mut Command) -> Result<(), Failure> {
    wait(spawn(command)?, command)
}

/// Starts a command.
///
/// # Errors
/// When it cannot be started.
pub fn spawn(command: &mut Command) -> Result<Child, Failure> {
    command.spawn().map_err(|cause| start_failure(command, cause))
}

/// Waits for a command that was started.
///
/// # Errors
/// When it exits with another code than 0.
pub fn wait(mut child: Child, command: &Command) -> Result<(), Failure> {
    let status = child.wait().map_err(|cause| start_failure(command, cause))?;
    if status.success() { Ok(()) } else { Err(Failure::Exit { command: describe(command) }) }
}

/// Runs a command to its end and returns what it printed.
///
/// # Errors
/// As [`run`].
pub fn output(command: &mut Command) -> Result<String, Failure> {
    let output = command
        .stderr(Stdio::inherit())
        .stdin(Stdio::null())
        .output()
        .map_err(|cause| start_failure(command, cause))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(Failure::Exit { command: describe(command) })
    }
}

fn start_failure(command: &Command, cause: std::io::Error) -> Failure {
    Failure::Start { program: command.get_program().to_string_lossy().into_owned(), cause }
}

/// A command as it would be typed.
pub fn describe(command: &Command) -> String {
    std::iter::once(command.get_program())
        .chain(command.get_args())
        .map(|word| word.to_string_lossy())
        .collect::<Vec<_>>()
        .join(" ")
}
