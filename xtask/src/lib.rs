//! What the tasks of `xtask` and `xtask-cluster` share: running commands ([`process`]) and installing them ([`tools`]).
#![forbid(unsafe_code)]

pub mod process;
pub mod tools;
