//! Scans the files of one *side* of a `diff` (the old or the new configuration) for what Kustomize, Flux and Argo CD
//! will do with them.
//!
//! `diff` does not run those tools. It needs these facts to tell when the cluster may get something other than the
//! manifests as they are written.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use portcullis_api::Position;
use portcullis_api::field_path::leaves;
use portcullis_files::decode_text;
use serde_json::Value;

use super::documents::{Document, is_kustomization_file, is_manifest, parse};
use super::inclusions::Inclusions;
use super::routing_words::has_routing_objects;
use crate::diff::files::Files;

/// The lists that name the objects from which variables and values are taken.
const VALUE_SOURCES: [&str; 3] = ["replacements", "substituteFrom", "valuesFrom"];
/// Substrings of the API groups of Argo CD, Flux and Kustomize. They mark a file as input to one of those tools.
const TOOL_GROUPS: [&str; 3] = ["argoproj.io", "fluxcd.io", "kustomize."];
/// A kustomization's lists of paths.
const PATH_LISTS: [&str; 5] = ["bases", "components", "patches", "patchesStrategicMerge", "resources"];

/// What the deployment tools will do with one side's files.
#[derive(Default)]
pub(super) struct Tooling {
    /// A superset of the names of the ConfigMaps and Secrets that supply variables or chart values. The names are not
    /// parsed out exactly: this holds every word in a field under [`VALUE_SOURCES`], or in a patch that has such a
    /// field.
    pub(super) value_sources: BTreeSet<String>,
    /// Whether the cluster gets charts, which may have routes.
    pub(super) installs_charts: bool,
    /// Whether a patch selects objects by their labels or annotations.
    pub(super) selects_metadata: bool,
    /// The paths that are included from outside the side's directory, each with the place that names it.
    pub(super) outside_paths: Vec<(Position, String)>,
    pub(super) inclusions: Inclusions,
    /// The names of all YAML and JSON files.
    manifests: Vec<PathBuf>,
    /// The names of the sources from which HelmReleases take their charts.
    chart_sources: BTreeSet<String>,
    /// The names of the sources from which Flux's Kustomizations take manifests.
    manifest_sources: BTreeSet<String>,
}

impl Tooling {
    pub(super) fn from_files(files: &Files) -> Tooling {
        let mut tooling = Tooling::default();
        for (name, path) in files.list().iter().filter(|(name, _)| is_manifest(name)) {
            let bytes = files.read(path).unwrap_or_default();
            let text = decode_text(&bytes).unwrap_or_default();
            tooling.manifests.push(name.clone());
            if has_routing_objects(&text) {
                tooling.inclusions.add_routing_file(name);
            }

            let is_for_tool = is_kustomization_file(name) || contains_any(&text, &TOOL_GROUPS);
            if !is_for_tool {
                continue;
            }
            for document in parse(path, Some(&bytes)) {
                tooling.add(&document);

                // Paths can only be followed in a directory.
                let Some(root) = files.directory() else { continue };
                tooling.inclusions.add(&document, name, root);
                if let Some(outside) = outside_path(&document, name, root) {
                    tooling.outside_paths.push((document.position.clone(), outside.to_owned()));
                }
            }
        }
        tooling
    }

    /// Whether the OCIRepository of this name supplies a chart, and no manifests.
    pub(super) fn is_only_a_chart(&self, source: &str) -> bool {
        self.chart_sources.contains(source) && !self.manifest_sources.contains(source)
    }

    /// Whether a path is a YAML or JSON file, or a directory with one.
    pub(super) fn has_manifests_at(&self, path: &Path) -> bool {
        self.manifests.iter().any(|name| name.starts_with(path))
    }

    /// Records what one document says about charts, selectors and sources of values.
    fn add(&mut self, document: &Document) {
        self.chart_sources.extend(document.text("/spec/chartRef/name").map(str::to_owned));
        self.manifest_sources.extend(document.text("/spec/sourceRef/name").map(str::to_owned));

        let is_release =
            matches!(document.text("/kind"), Some("HelmRelease" | "Application" | "ApplicationSet"));
        self.installs_charts |= is_release || document.content.get("helmCharts").is_some();

        // A patch may be YAML in a string, so each leaf is searched as text, together with its path.
        for (path, value) in leaves(&document.content) {
            let text = format!("{path} {value}").replace("\\n", " ");
            if !is_release && contains_any(&text, &["labelSelector", "annotationSelector"]) {
                self.selects_metadata = true;
            }
            if contains_any(&text, &VALUE_SOURCES) {
                let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c));
                self.value_sources.extend(words.map(str::to_owned));
            }
        }
    }
}

fn contains_any(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| text.contains(part))
}

/// The first path outside `root` that a document includes. `file` is the document's file, relative to `root`.
fn outside_path<'d>(document: &'d Document, file: &Path, root: &Path) -> Option<&'d str> {
    // The paths of Flux and Argo CD start at the top of the repository.
    if let Some(path) = document.text("/spec/path").or_else(|| document.text("/spec/source/path")) {
        // Flux installs itself from the root of a source that is not a Git repository. Such a path does not refer to
        // this repository.
        let is_artifact = document.text("/spec/sourceRef/kind").is_some_and(|kind| kind != "GitRepository");
        if is_artifact && path.trim_matches(['.', '/']).is_empty() {
            return None;
        }

        let root = root.canonicalize().ok()?;
        let top = root.ancestors().find(|directory| directory.join(".git").exists())?;
        let included = top.join(path.trim_start_matches('/')).canonicalize().ok()?;
        return if included.starts_with(&root) { None } else { Some(path) };
    }

    // The paths of a kustomization are relative to its file. An entry with a line break is an inline patch, not a path.
    // A file with N components is N - 1 directories below `root`, so N times `..` leaves `root`.
    let entries = PATH_LISTS.into_iter().filter_map(|list| document.content.get(list)?.as_array()).flatten();
    let mut paths = entries.map(|entry| entry.get("path").unwrap_or(entry)).filter_map(Value::as_str);
    paths.find(|path| !path.contains('\n') && levels_up(path) >= file.components().count())
}

/// The number of `..` in a path.
fn levels_up(path: &str) -> usize {
    Path::new(path).components().filter(|part| *part == Component::ParentDir).count()
}
