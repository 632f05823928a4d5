//! Building the suite and its backends from the Go module in `testing/conformance`.

use std::{fs, path::PathBuf};

use portcullis_golang::{Output, Program};

use portcullis_testkit::workspace;

use crate::Error;

/// The suite's test binary, which takes `go test` flags and its own.
pub(crate) fn suite() -> Result<PathBuf, Error> {
    Ok(program("conformance-suite", Output::Tests).build()?)
}

/// The backend binary that the suite's manifests use.
pub(crate) fn echo_basic() -> Result<PathBuf, Error> {
    let package = "sigs.k8s.io/gateway-api-conformance-images/echo-basic";
    Ok(program("echo-basic", Output::Package(package)).build()?)
}

/// The directory for reports and logs.
pub(crate) fn folder() -> Result<PathBuf, Error> {
    let folder = workspace::target_directory().join("conformance");
    fs::create_dir_all(&folder).map_err(Error::file(&folder))?;
    Ok(folder)
}

fn program(name: &'static str, output: Output) -> Program {
    Program {
        sources: workspace::root().join("testing/conformance"),
        name,
        toolchain: "go1.27.3",
        linker_flags: "-s -w",
        output,
    }
}
