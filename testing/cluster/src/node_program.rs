//! Locates or builds the binary `portcullis-test-node`.

use std::{env, path::PathBuf};

use portcullis_workspace::cargo;

use crate::Error;

const NAME: &str = "portcullis-test-node";

/// The node binary that `PORTCULLIS_TEST_NODE` names, or else a debug build, which is rebuilt if needed.
pub(crate) fn build() -> Result<PathBuf, Error> {
    match env::var_os("PORTCULLIS_TEST_NODE") {
        Some(prebuilt) => Ok(prebuilt.into()),
        None => cargo::debug_binary(env!("CARGO_PKG_NAME"), NAME).map_err(Error::file(NAME)),
    }
}
