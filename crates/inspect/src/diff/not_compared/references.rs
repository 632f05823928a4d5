//! Decides whether a file that is not a Kubernetes object may be in use: because a manifest refers to it, or because a
//! tool finds it by convention.
//!
//! `diff` cannot work out what a change to such a file does. If nothing uses the file, the change is harmless.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portcullis_files::decode_text;
use portcullis_files::has_extension;

use super::documents::{is_kustomization_file, is_manifest};
use super::inclusions::directory_of;
use crate::diff::acceptance::matches_name;
use crate::diff::files::Files;

/// The file extensions of languages that generate manifests, and that may be run from outside the repository.
const GENERATOR_EXTENSIONS: [&str; 5] = ["cue", "gotmpl", "jsonnet", "libsonnet", "star"];

/// The files that the manifests of one configuration may refer to. Only the file name is compared, not the whole path.
/// That errs on the safe side: in case of doubt, a file counts as referenced.
#[derive(Default)]
pub(super) struct References {
    /// The text of all manifests and generators.
    text: String,
    /// File name patterns found in the manifests: names with a wildcard or a template, as in Argo CD's ApplicationSet.
    patterns: BTreeSet<String>,
    /// The directories of Helm charts.
    charts: Vec<PathBuf>,
}

impl References {
    pub(super) fn new(files: &Files) -> References {
        let mut references = References::default();
        for (name, path) in
            files.list().iter().filter(|(name, _)| is_manifest(name) || is_found_by_tools(name))
        {
            if name.ends_with("Chart.yaml") {
                references.charts.push(directory_of(name).to_owned());
            }

            let bytes = files.read(path).unwrap_or_default();
            let text = decode_text(&bytes).unwrap_or_else(|| String::from_utf8_lossy(&bytes));

            // Argo CD and Helmfile can name files by a pattern.
            if text.contains("argoproj.io/v") || name.to_string_lossy().contains("helmfile") {
                references.patterns.extend(patterns(&text));
            }
            if text.contains("apiVersion") || is_found_by_tools(name) {
                references.text.push_str(&text);
            }
        }
        references
    }

    /// Whether the file may be in use. Every file of a Helm chart is.
    pub(super) fn contains(&self, name: &Path) -> bool {
        let file_name = name.file_name().unwrap_or_default().to_string_lossy();
        is_found_by_tools(name)
            || self.text.contains(&*file_name)
            || self.patterns.iter().any(|pattern| matches_name(pattern, &file_name))
            || self.charts.iter().any(|chart| name.starts_with(chart))
    }
}

/// Whether a file of this sort is usually named on a command line, or found by a tool's convention. Such a file may be
/// in use even though no manifest mentions it.
fn is_found_by_tools(name: &Path) -> bool {
    let path = name.to_string_lossy();
    let is_hidden = name.file_name().is_some_and(|last| last.to_string_lossy().starts_with('.'));
    is_hidden
        || path.contains("values")
        || path.contains("helmfile")
        || is_kustomization_file(name)
        || has_extension(name, &GENERATOR_EXTENSIONS)
        || has_extension(name, &["env"])
}

/// The file name patterns in a text. A template and everything before it become `*`, so `{{env}}.yaml` gives `*.yaml`.
fn patterns(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|c: char| c.is_whitespace() || "/,\"'[]".contains(c));
    let names = words.map(|word| match word.rsplit_once("}}") {
        Some((_, after_template)) => format!("*{after_template}"),
        None => word.to_owned(),
    });
    names.filter(|name| name.contains('*') && name.contains('.'))
}
