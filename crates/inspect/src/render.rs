//! Renders diagnostics and statuses as text, JSON, YAML and SARIF.

mod diagnostics;
mod paint;
mod sarif;
mod shell;
mod status_table;
mod statuses;
mod yaml;

pub use diagnostics::{diagnostics_json, diagnostics_text, tally};
pub use paint::{Paint, StyledText};
pub use sarif::sarif;
pub(crate) use shell::shell_word;
pub use status_table::status_table;
pub use statuses::{statuses_json, statuses_json_with_policies, statuses_text, statuses_text_with_policies};
pub use yaml::yaml;
pub(crate) use yaml::{yaml_entry, yaml_key};
