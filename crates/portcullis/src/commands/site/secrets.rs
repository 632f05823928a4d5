//! The passwords and other secrets of one command.

use std::collections::VecDeque;
use std::io::{self, IsTerminal};

use portcullis_controller::FatalError;
use portcullis_files::describe_io_error;

use crate::commands::secret::{lines, prompt};

/// Stands for each secret in a plan that is not written. It is valid base64, as a TSIG key must be.
const PLACEHOLDER: &str = "placeholders";

pub(super) enum SecretSource {
    /// It records whether any was needed.
    Placeholders {
        is_used: bool,
    },
    Terminal,
    /// What is left of standard input.
    Lines(VecDeque<String>),
}

impl SecretSource {
    pub(super) fn of_user() -> Result<SecretSource, FatalError> {
        if io::stdin().is_terminal() {
            return Ok(SecretSource::Terminal);
        }
        Ok(SecretSource::Lines(lines(io::stdin()).map_err(|error| unreadable(&error))?.into()))
    }

    pub(super) fn next(&mut self, name: &str) -> Result<String, FatalError> {
        let value = match self {
            SecretSource::Placeholders { is_used } => {
                *is_used = true;
                PLACEHOLDER.to_owned()
            }
            SecretSource::Terminal => prompt(name, false).map_err(|error| unreadable(&error))?,
            SecretSource::Lines(lines) => lines.pop_front().unwrap_or_default(),
        };
        if value.trim().is_empty() {
            return Err(FatalError::usage(format!("{name}: it is empty"))
                .hint("type it when asked, or give it on a line of standard input"));
        }
        Ok(value.trim().to_owned())
    }

    /// They take the rest of the input, which may be an htpasswd file.
    pub(super) fn passwords(&mut self, users: &[String]) -> Result<Vec<String>, FatalError> {
        let ask = |user| prompt(&format!("Password for {user}"), true).map_err(|error| unreadable(&error));
        match self {
            SecretSource::Placeholders { .. } => users.iter().map(|user| self.next(user)).collect(),
            SecretSource::Terminal => users.iter().map(ask).collect(),
            SecretSource::Lines(lines) => Ok(lines.drain(..).collect()),
        }
    }

    /// Further lines mean that the input is something else, such as a whole key file.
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

fn unreadable(error: &io::Error) -> FatalError {
    FatalError::new(format!("cannot read the input: {}", describe_io_error(error)))
}
