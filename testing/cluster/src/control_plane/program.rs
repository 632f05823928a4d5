//! Builds the control plane binary.

use std::path::PathBuf;

use portcullis_golang::Error;

/// The binary built from `testing/cluster/control-plane`. Its first argument selects the component. The first build
/// takes minutes and is then cached.
///
/// # Errors
/// When it cannot be built.
pub fn program() -> Result<PathBuf, Error> {
    portcullis_golang::control_plane().build()
}
