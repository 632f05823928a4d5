//! Paths in the Cargo workspace.

pub use portcullis_workspace::{root, target_directory};
