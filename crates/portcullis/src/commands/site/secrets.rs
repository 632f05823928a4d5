//! Where `portcullis site` gets the passwords and other secrets that its options need.

use std::collections::VecDeque;
use std::io::{self, IsTerminal};

use portcullis_controller::FatalError;
use portcullis_files::describe_io_error;

use crate::commands::secret::{lines, prompt};

/// The value of every secret in a trial run, whose result is never written. It is valid base64, so that it also passes
/// as a TSIG key.
const PLACEHOLDER: &str = "placeholders";

/// Where the secrets of one command come from.
pub(super) enum SecretSource {
    /// Every secret is `PLACEHOLDER`, for a trial run. `is_used` records whether any secret was needed.
    Placeholders { is_used: bool },
    /// Each secret is asked for on the terminal.
    Terminal,
    /// Each secret is a line of standard input. These are the lines that are not yet taken.
    Lines(VecDeque<String>),
}

impl SecretSource {
    /// Returns the source of the real secrets: prompts if standard input is a terminal, and otherwise its lines.
    pub(super) fn from_stdin() -> Result<SecretSource, FatalError> {
        if io::stdin().is_terminal() {
            return Ok(SecretSource::Terminal);
        }
        let input = lines(io::stdin()).map_err(|error| input_error(&error))?;
        Ok(SecretSource::Lines(input.into()))
    }

    /// Takes the next secret, trimmed, and fails if it is empty or missing. `name` is for the prompt and the error.
    pub(super) fn next(&mut self, name: &str) -> Result<String, FatalError> {
        let value = match self {
            SecretSource::Placeholders { is_used } => {
                *is_used = true;
                PLACEHOLDER.to_owned()
            }
            SecretSource::Terminal => {
                let asks_twice = false;
                prompt(name, asks_twice).map_err(|error| input_error(&error))?
            }
            SecretSource::Lines(lines) => lines.pop_front().unwrap_or_default(),
        };

        if value.trim().is_empty() {
            return Err(FatalError::usage(format!("{name}: it is empty"))
                .hint("type it when asked, or give it on a line of standard input"));
        }
        Ok(value.trim().to_owned())
    }

    /// Takes the passwords of `users`. From standard input it takes all remaining lines, because they may be an
    /// htpasswd file.
    pub(super) fn passwords(&mut self, users: &[String]) -> Result<Vec<String>, FatalError> {
        let asks_twice = true;
        let ask =
            |user| prompt(&format!("Password for {user}"), asks_twice).map_err(|error| input_error(&error));
        match self {
            SecretSource::Placeholders { .. } => users.iter().map(|user| self.next(user)).collect(),
            SecretSource::Terminal => users.iter().map(ask).collect(),
            SecretSource::Lines(lines) => Ok(lines.drain(..).collect()),
        }
    }

    /// Fails if lines of standard input are left over. That means that the input was not what we took it for. For
    /// example, the user may have piped in a whole key file instead of just the key.
    pub(super) fn finish(self) -> Result<(), FatalError> {
        match self {
            SecretSource::Lines(lines) if !lines.is_empty() => {
                Err(FatalError::usage("the input has too many lines")
                    .hint("write one line for each secret, with only its value"))
            }
            _ => Ok(()),
        }
    }
}

fn input_error(error: &io::Error) -> FatalError {
    FatalError::new(format!("cannot read the input: {}", describe_io_error(error)))
}
