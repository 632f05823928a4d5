//! Decides whether a file that is no Kubernetes object may be in use: a manifest refers to it,
//! or a tool finds it by itself.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portcullis_files::decode_text;
use portcullis_files::has_extension;

use super::documents::{is_kustomization_file, is_manifest};
use super::inclusions::directory_of;
use crate::diff::acceptance::matches_name;
use crate::diff::files::Files;

/// The languages that generate manifests, and may be run from outside the repository.
const GENERATORS: [&str; 5] = ["cue", "gotmpl", "jsonnet", "libsonnet", "star"];

/// The files that one side's manifests may refer to. Only the file name is compared, not the whole path, so that a
/// doubt counts as a reference.
#[derive(Default)]
pub(super) struct References {
    /// The text of all manifests and generators.
    text: String,
    /// The names of files with a wildcard or a template in them, such as an ApplicationSet has.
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

/// Whether a file is of a sort that a command line or a tool's convention usually names, rather than a manifest.
fn is_found_by_tools(name: &Path) -> bool {
    let text = name.to_string_lossy();
    let is_hidden = name.file_name().is_some_and(|last| last.to_string_lossy().starts_with('.'));
    is_hidden
        || text.contains("values")
        || text.contains("helmfile")
        || is_kustomization_file(name)
        || has_extension(name, &GENERATORS)
        || has_extension(name, &["env"])
}

/// The file names in a text that have a wildcard or a template. A template, and all before it, becomes `*`.
fn patterns(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|c: char| c.is_whitespace() || "/,\"'[]".contains(c));
    let names = words.map(|word| match word.rsplit_once("}}") {
        Some((_, after_template)) => format!("*{after_template}"),
        None => word.to_owned(),
    });
    names.filter(|name| name.contains('*') && name.contains('.'))
}
