//! The output formats that commands share: colours, diagnostics as text, JSON and SARIF, and YAML.

mod diagnostics;
mod paint;
mod sarif;
mod shell;
mod yaml;

pub(crate) use diagnostics::{acknowledged_text, json_with_acknowledged};
pub use diagnostics::{diagnostics_json, diagnostics_text, tally};
pub use paint::{Paint, StyledText};
pub use sarif::sarif;
pub(crate) use sarif::sarif_with_acknowledged;
pub(crate) use shell::shell_word;
pub use yaml::yaml;
pub(crate) use yaml::{yaml_entry, yaml_key};

// Releases up to 0.2.0 had these functions in this module.
#[allow(deprecated, reason = "these paths were released")]
#[doc(hidden)]
pub use crate::status::{
    status_table, statuses_json, statuses_json_with_policies, statuses_text, statuses_text_with_policies,
};
