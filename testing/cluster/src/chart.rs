//! The chart in `deploy/helm`, rendered by Helm's own libraries.

use std::{net::SocketAddr, process::Command};

use portcullis_golang::{Output, Program};

use portcullis_testkit::workspace;

use crate::{Cluster, Error, control_plane::API_PORT, programs};

/// Renders the chart for a release name and namespace. `values` overrides the chart's defaults.
///
/// # Errors
/// If Helm rejects the chart or the values, or its linter reports a problem.
pub fn render(release: &str, namespace: &str, values: &str) -> Result<String, Error> {
    programs::feed(command(release, namespace)?.env_remove("HELM_KUBEAPISERVER"), values)
}

/// Like [`render`], but the templates can look up the objects of a cluster, as in `helm upgrade`.
///
/// # Errors
/// As for [`render`], or if the cluster's credentials cannot be read.
pub fn render_in(cluster: &Cluster, release: &str, namespace: &str, values: &str) -> Result<String, Error> {
    let view = ["config", "view", "--raw", "--output=jsonpath={.users[0].user.token}"];
    let server = SocketAddr::from((cluster.network().address(), API_PORT));
    let mut render = command(release, namespace)?;
    render.env("HELM_KUBEAPISERVER", format!("https://{server}"));
    render.env("HELM_KUBECAFILE", cluster.folder().join("ca.crt"));
    render.env("HELM_KUBETOKEN", programs::output(cluster.kubectl().args(view))?);
    programs::feed(&mut render, values)
}

fn command(release: &str, namespace: &str) -> Result<Command, Error> {
    let helm = Program {
        sources: workspace::root().join("testing/helm"),
        name: "helm",
        toolchain: "auto",
        linker_flags: "-s -w",
        output: Output::Package("."),
    };
    let mut render = Command::new(helm.build()?);
    render.arg(workspace::root().join("deploy/helm")).args([release, namespace]);
    Ok(render)
}
