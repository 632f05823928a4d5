//! Loads manifests from files and directories into the store, and reloads them when they change.
//!
//! YAML is interpreted as kubectl interprets it. Every diagnostic has a file, line and column, and invalid input
//! keeps its last good version.
//!
//! Read in this order: [`load()`] (once) and [`watch()`] (continuously), `contents` (bytes to objects), `yaml`
//! (text to nodes), `tree` (which files exist), `catalog` (all files combined), `watch::reloader` (when to reload),
//! [`rules`] (the diagnostics), [`limits`]. [`read_documents`] reads YAML that is not a manifest.
#![forbid(unsafe_code)]

mod cap;
mod catalog;
mod checkout;
mod contents;
mod deprecated;
mod document;
mod encoding;
mod invisible;
mod io_error;
mod kustomize;
pub mod limits;
mod load;
mod missing_namespaces;
mod positions;
mod progress;
mod reader;
pub mod rules;
mod sources;
mod test_file;
mod tree;
mod watch;
mod yaml;

pub use cap::cap_diagnostics;
pub use checkout::{UnknownFields, not_checked};
pub use deprecated::*;
pub use document::{YamlValue, parse_documents, read_documents};
pub use encoding::decode_text;
pub use io_error::describe_io_error;
pub use load::{LoadResult, Loader, load, read, read_all};
pub use progress::{LoadProgress, LoadStage};
pub use sources::SourceMap;
pub use test_file::{TEST_FILE_KEY, test_files_in};
pub use tree::{has_extension, has_manifest_extension};
pub use watch::{ManualWatcher, Update, Watcher, watch};
