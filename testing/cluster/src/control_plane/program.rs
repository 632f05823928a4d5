//! Builds the control plane binary.

use std::path::{Path, PathBuf};

use portcullis_golang::{Error, Output, Program};

/// The binary built from `testing/cluster/control-plane`. Its first argument selects the component. The first build
/// takes eight minutes on two cores and is then cached.
///
/// # Errors
/// When it cannot be built.
pub fn program() -> Result<PathBuf, Error> {
    let program = Program {
        sources: Path::new(env!("CARGO_MANIFEST_DIR")).join("control-plane"),
        name: "control-plane",
        toolchain: "auto",
        // Clients read the API server's version, which is only set at link time.
        linker_flags: "-s -w -X k8s.io/component-base/version.gitVersion=v1.37.2",
        output: Output::Package("."),
    };
    program.build()
}
