//! `portcullis launch`: executes a program that is terminated when its parent exits.

use std::ffi::OsString;
use std::path::Path;

use clap::Args;
use portcullis_controller::Failure;
use portcullis_fleet::host;

use crate::exit::Outcome;

/// Starts a program that ends with the process that started it
#[derive(Args, Debug)]
pub(crate) struct Launch {
    /// The process that it ends with
    parent: u32,
    /// The program
    program: OsString,
    /// Its arguments
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl Launch {
    pub(crate) fn run(&self) -> Result<Outcome, Failure> {
        let error = host::exec_tied(self.parent, &self.program, &self.arguments);
        Err(Failure::new(format!("cannot run {}: {error}", Path::new(&self.program).display())))
    }
}
