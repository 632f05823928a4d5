//! The fields that name the version of a Helm chart.

use std::path::Path;

use portcullis_api::FieldPath;
use portcullis_api::field_path::Step;

use super::documents::Document;
use super::tooling::Tooling;

/// Whether a field has nothing but the version of a chart.
pub(super) fn is_version(field: &FieldPath, document: &Document, tooling: &Tooling) -> bool {
    let names: Vec<&str> = field
        .steps()
        .iter()
        .map(|step| match step {
            Step::Field(name) | Step::Key(name) => &**name,
            Step::Index(_) => "*",
        })
        .collect();
    let file: &Path = &document.position.file;
    let is_beside_chart = || {
        let parent = field.steps().split_last().and_then(|(_, parent)| document.at(parent));
        parent.is_some_and(|parent| parent.get("chart").is_some())
    };

    match (document.kind(), names.as_slice()) {
        (Some(("helm.toolkit.fluxcd.io", "HelmRelease")), ["spec", "chart", "spec", "version"])
        | (Some(("source.toolkit.fluxcd.io" | "helm.cattle.io", "HelmChart")), ["spec", "version"]) => true,
        (
            Some(("source.toolkit.fluxcd.io", "OCIRepository")),
            ["spec", "ref", "digest" | "semver" | "tag"],
        ) => document.text("/metadata/name").is_some_and(|name| tooling.is_only_a_chart(name)),
        // Without `chart`, the revision is that of a repository with manifests.
        (
            Some(("argoproj.io", "Application" | "ApplicationSet")),
            [.., "source", "targetRevision"] | [.., "sources", "*", "targetRevision"],
        )
        | (None, ["releases", "*", "version"]) => is_beside_chart(),
        (_, ["helmCharts", "*", "version"]) => document.is_kustomization(),
        (None, ["dependencies", "*", "version"] | ["version" | "appVersion"]) => file.ends_with("Chart.yaml"),
        // Helm checks the lock file against `Chart.yaml`.
        (None, []) => file.ends_with("Chart.lock"),
        _ => false,
    }
}

/// The old and new versions, if they are text.
pub(super) fn describe(field: &FieldPath, old: &Document, new: &Document) -> Option<String> {
    Some(format!("from {} to {}", old.at(field.steps())?.as_str()?, new.at(field.steps())?.as_str()?))
}
