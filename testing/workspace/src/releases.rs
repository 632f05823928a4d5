//! The earlier releases from which upgrades are tested, and the other programs that cluster tests need.

use std::path::{Path, PathBuf};

/// The commit of the first release. It has no policies, and `run` has no state directory.
pub const FIRST: &str = "6d70b6d8bc826697f44da1724c8f3cc96cd1a016";
/// The commit of the second, which is also called 0.1.0. It has policies, ACME and OIDC, but no Ingresses.
pub const SECOND: &str = "fba4d0eb52c4b649e80b14e7185034cef5c36579";
/// The commit of 0.2.0.
pub const THIRD: &str = "b93b1f77c501228078349fc04fb9b3d3dce3d6f1";
/// The commit of 0.3.0.
pub const FOURTH: &str = "1209f8d776250456ed5ab9c4000e49660d3c3729";
/// The commit of 0.4.0.
pub const FIFTH: &str = "9389717cff2d8a86943de95314266f21decc2add";
/// All of them, oldest first.
pub const ALL: [&str; 5] = [FIRST, SECOND, THIRD, FOURTH, FIFTH];

/// The environment variable with the directory of their binaries. `cargo xtask test --only upgrade` builds them and sets it.
pub const DIRECTORY_VARIABLE: &str = "PORTCULLIS_RELEASES";
/// The one with the path of Helm. `cargo xtask test --only manual` sets it.
pub const HELM_VARIABLE: &str = "PORTCULLIS_HELM";
/// The one with the directory of the programs of the oldest supported Kubernetes. That step sets it too.
pub const OLDEST_KUBERNETES_VARIABLE: &str = "PORTCULLIS_OLDEST_KUBERNETES";
/// The one with a directory of the programs of Kubernetes and etcd, which test clusters then run in place of the pinned
/// release. The step `conformance` sets it.
pub const KUBERNETES_VARIABLE: &str = "PORTCULLIS_KUBERNETES";

/// The path of a release's binary in that directory.
#[must_use]
pub fn binary(directory: &Path, commit: &str) -> PathBuf {
    directory.join(commit).join("portcullis")
}
