//! The chart in `deploy/helm`, rendered by Helm's own libraries.

use std::process::Command;

use portcullis_golang::{Output, Program};

use portcullis_testkit::workspace;

use crate::{Error, programs};

/// Renders the chart for a release name and namespace. `values` overrides the chart's defaults.
///
/// # Errors
/// If Helm rejects the chart or the values, or its linter reports a problem.
pub fn render(release: &str, namespace: &str, values: &str) -> Result<String, Error> {
    let helm = Program {
        sources: workspace::root().join("testing/helm"),
        name: "helm",
        toolchain: "auto",
        linker_flags: "-s -w",
        output: Output::Package("."),
    };
    let mut render = Command::new(helm.build()?);
    render.arg(workspace::root().join("deploy/helm")).args([release, namespace]);
    programs::feed(&mut render, values)
}
