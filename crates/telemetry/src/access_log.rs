//! Access logs: the built-in one of `--access-log`, and those that listeners configure with Envoy's format strings.

mod builtin;
mod builtin_l4;
pub(crate) mod conditions;
mod configured;
pub(crate) mod format;
mod line;
mod values;

pub use builtin::{AccessLogFormat, AccessLogOptions, BuiltinLog, OpenLogError, json_fields};
pub use configured::ConfiguredLogs;
pub use format::ExpansionBudget;
pub(crate) use values::{HOSTNAME, Values};
