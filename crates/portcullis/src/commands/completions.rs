//! `portcullis completions`.

use clap::{Args, CommandFactory};
use clap_complete::Shell;
use portcullis_controller::FatalError;

use crate::cli::Cli;
use crate::exit::Outcome;
use crate::output;

/// Print a shell completion script
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  portcullis completions bash > ~/.local/share/bash-completion/completions/portcullis
  portcullis completions zsh > ~/.zfunc/_portcullis
  portcullis completions fish > ~/.config/fish/completions/portcullis.fish")]
pub(crate) struct Completions {
    /// The shell to generate the script for
    shell: Shell,
}

impl Completions {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut Cli::command(), "portcullis", &mut script);
        output::print_verbatim(&String::from_utf8_lossy(&script))?;
        Ok(Outcome::Clean)
    }
}
