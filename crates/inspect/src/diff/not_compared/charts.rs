//! Recognizes the fields that hold the version of a Helm chart.
//!
//! `diff` cannot see what a new chart version changes. Such updates are frequent, so they get their own reason in the
//! output, and a repository can choose to accept them.

use std::path::Path;

use portcullis_api::FieldPath;
use portcullis_api::field_path::Step;

use super::documents::Document;
use super::tooling::Tooling;

/// Whether a field holds nothing but the version of a chart, in an object of Flux, Argo CD, Kustomize,
/// Helmfile or Helm.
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

    match (document.kind(), names.as_slice()) {
        (Some(("helm.toolkit.fluxcd.io", "HelmRelease")), ["spec", "chart", "spec", "version"])
        | (Some(("source.toolkit.fluxcd.io" | "helm.cattle.io", "HelmChart")), ["spec", "version"]) => true,
        // An OCIRepository can hold plain manifests too, so its version only counts if it is used as a chart.
        (
            Some(("source.toolkit.fluxcd.io", "OCIRepository")),
            ["spec", "ref", "digest" | "semver" | "tag"],
        ) => document.text("/metadata/name").is_some_and(|name| tooling.is_only_a_chart(name)),
        // Argo CD's `targetRevision` and Helmfile's `version` (the pattern without a kind) are chart versions only next
        // to a `chart` field. Without that field, `targetRevision` is the Git revision of a repository with manifests.
        (
            Some(("argoproj.io", "Application" | "ApplicationSet")),
            [.., "source", "targetRevision"] | [.., "sources", "*", "targetRevision"],
        )
        | (None, ["releases", "*", "version"]) => has_sibling_named_chart(field, document),
        (_, ["helmCharts", "*", "version"]) => document.is_kustomization(),
        (None, ["dependencies", "*", "version"] | ["version" | "appVersion"]) => file.ends_with("Chart.yaml"),
        // Any change to the lock file counts as a change of version, because Helm checks that file against
        // `Chart.yaml`.
        (None, []) => file.ends_with("Chart.lock"),
        _ => false,
    }
}

fn has_sibling_named_chart(field: &FieldPath, document: &Document) -> bool {
    let Some((_, parent_steps)) = field.steps().split_last() else { return false };
    document.at(parent_steps).is_some_and(|parent| parent.get("chart").is_some())
}

/// Names the old and the new version. `None` unless both are text.
pub(super) fn describe(field: &FieldPath, old: &Document, new: &Document) -> Option<String> {
    let old_version = old.at(field.steps())?.as_str()?;
    let new_version = new.at(field.steps())?.as_str()?;
    Some(format!("from {old_version} to {new_version}"))
}
