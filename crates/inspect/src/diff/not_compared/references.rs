//! Whether a manifest refers to a file that is no Kubernetes object, or a tool finds it by itself.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portcullis_files::decode_text;

use super::documents::{has_extension, is_kustomization_file, is_manifest};
use super::inclusions::directory_of;
use crate::diff::acceptance::matches_name;
use crate::diff::files::Files;

/// The languages that generate manifests, and may be run from outside the repository.
const GENERATORS: [&str; 5] = ["cue", "gotmpl", "jsonnet", "libsonnet", "star"];

/// What one side's manifests may refer to. Only the last name of a path is compared, which errs towards a reference.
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
    pub(super) fn of(files: &Files) -> References {
        let mut references = References::default();
        for (name, path) in
            files.list().iter().filter(|(name, _)| is_manifest(name) || is_found_by_tools(name))
        {
            if name.ends_with("Chart.yaml") {
                references.charts.push(directory_of(name).to_owned());
            }
            let bytes = files.read(path).unwrap_or_default();
            let text = decode_text(&bytes).unwrap_or_else(|| String::from_utf8_lossy(&bytes));
            if text.contains("argoproj.io/v") || name.to_string_lossy().contains("helmfile") {
                references.patterns.extend(patterns(&text));
            }
            if text.contains("apiVersion") || is_found_by_tools(name) {
                references.text.push_str(&text);
            }
        }
        references
    }

    pub(super) fn contains(&self, name: &Path) -> bool {
        let last = name.file_name().unwrap_or_default().to_string_lossy();
        is_found_by_tools(name)
            || self.text.contains(&*last)
            || self.patterns.iter().any(|pattern| matches_name(pattern, &last))
            || self.charts.iter().any(|chart| name.starts_with(chart))
    }
}

/// A command line or a tool's convention usually names these, and no manifest.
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

fn patterns(text: &str) -> impl Iterator<Item = String> {
    let names = text.split(|c: char| c.is_whitespace() || "/,\"'[]".contains(c));
    let names =
        names.map(|name| name.rsplit_once("}}").map_or(name.to_owned(), |(_, end)| format!("*{end}")));
    names.filter(|name| name.contains('*') && name.contains('.'))
}
