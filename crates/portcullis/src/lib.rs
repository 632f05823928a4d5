//! The `portcullis` command line: argument parsing, logging setup and printing.
//!
//! The logic is in `portcullis-controller` (commands that serve) and `portcullis-inspect` (commands that only read).
//!
//! [`cli`] lists the commands, [`commands`] has a module for each, and [`options`] has the option groups that they share.
#![forbid(unsafe_code)]

#[cfg(target_os = "linux")]
mod capabilities;
mod cli;
mod commands;
mod dashboard;
mod exit;
mod logs;
mod memory;
mod options;
mod output;
mod progress;

pub use cli::main;
