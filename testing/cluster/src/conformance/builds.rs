//! Building the suite and its backends from the Go module in `testing/conformance`.

use std::{fs, path::PathBuf};

use portcullis_testkit::workspace;

use crate::Error;

/// The suite's test binary, which takes `go test` flags and its own.
pub(crate) fn suite() -> Result<PathBuf, Error> {
    Ok(portcullis_golang::conformance_suite().build()?)
}

/// The backend binary that the suite's manifests use.
pub(crate) fn echo_basic() -> Result<PathBuf, Error> {
    Ok(portcullis_golang::echo_basic().build()?)
}

/// The directory for reports and logs.
pub(crate) fn folder() -> Result<PathBuf, Error> {
    let folder = workspace::target_directory().join("conformance");
    fs::create_dir_all(&folder).map_err(Error::file(&folder))?;
    Ok(folder)
}
