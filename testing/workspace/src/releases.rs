//! The earlier releases from which upgrades are tested.

use std::path::{Path, PathBuf};

/// The commit of the first release. It has no policies, and `run` has no state directory.
pub const FIRST: &str = "6d70b6d8bc826697f44da1724c8f3cc96cd1a016";
/// The commit of the second, which is also called 0.1.0. It has policies, ACME and OIDC, but no Ingresses.
pub const SECOND: &str = "fba4d0eb52c4b649e80b14e7185034cef5c36579";
/// All of them, oldest first.
pub const ALL: [&str; 2] = [FIRST, SECOND];

/// The environment variable with the directory of their binaries. `cargo xtask test --only upgrade` builds them and sets it.
pub const DIRECTORY_VARIABLE: &str = "PORTCULLIS_RELEASES";

/// The path of a release's binary in that directory.
#[must_use]
pub fn binary(directory: &Path, commit: &str) -> PathBuf {
    directory.join(commit).join("portcullis")
}
