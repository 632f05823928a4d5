//! Detects kustomizations, and tells the user that they have no effect.
//!
//! We do not run kustomize, so the files beside a kustomization are read as they are written. That is only worth a
//! warning, unless the kustomization patches Gateway API objects. A patch may add authentication, for example, so that
//! case is an error.
//!
//! The one part of a kustomization that a caller can opt in to is its `namespace` (see the module `namespaces`).

mod namespaces;

pub(crate) use namespaces::{FolderNamespaces, in_namespace};

use crate::contents::{folder_argument, mentions_gateway_api};
use crate::positions::at;
use crate::rules::{DUPLICATE, KUSTOMIZATION, KUSTOMIZE_PATCH, NOT_AN_OBJECT};
use crate::yaml::{Content, Location, Node};
use portcullis_api::admission::rules::NO_KIND;
use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

/// The relevant parts of a kustomization.
pub(crate) struct Kustomization {
    /// The warning that the kustomization has no effect, or the error if it would patch Gateway API objects.
    pub(crate) diagnostic: Diagnostic,
    /// The kustomization's patch files, relative to its directory.
    pub(crate) patches: Vec<PathBuf>,
}

impl Kustomization {
    /// Parses a document if it is a kustomization, judging by its `apiVersion`, or else by its kind or file name.
    pub(crate) fn parse(file: &Path, node: &Node) -> Option<Self> {
        let is_kustomization = match (text(node, "apiVersion"), text(node, "kind")) {
            (Some(version), _) => version.starts_with("kustomize.config.k8s.io/"),
            (None, Some(kind)) => kind == "Kustomization",
            (None, None) => {
                file.file_stem().is_some_and(|stem| stem.eq_ignore_ascii_case("kustomization"))
                    && node.get("spec").is_none()
            }
        };
        if !is_kustomization {
            return None;
        }

        let patches = || {
            ["patches", "patchesJson6902", "patchesStrategicMerge"]
                .into_iter()
                .flat_map(|key| list(node, key))
        };
        let mut replacement_targets =
            list(node, "replacements").iter().flat_map(|replacement| list(replacement, "targets"));
        let changes_gateway_api = patches().any(may_patch_gateway_api)
            || replacement_targets.any(|target| target.get("select").is_some_and(may_select_gateway_api));
        let diagnostic = if changes_gateway_api {
            let message = "a kustomization that patches Gateway API objects, and has not been built";
            Diagnostic::new(&KUSTOMIZE_PATCH, FieldPath::ROOT, message)
        } else {
            let message = "a kustomization, which has no effect: files are read as they are written";
            Diagnostic::new(&KUSTOMIZATION, FieldPath::ROOT, message)
        };

        let files = patches().filter_map(|patch| text(patch, "path").or(patch.as_str()));
        // A string with a line break is an inline patch, not a file name.
        let patches = files.filter(|name| !name.contains('\n')).map(PathBuf::from).collect();
        Some(Self { diagnostic: diagnostic.with_hint(hint(file)), patches })
    }
}

/// The string under `key` in a mapping.
pub(crate) fn text<'a>(node: &'a Node, key: &str) -> Option<&'a str> {
    node.get(key)?.as_str()
}

/// The items of the list under `key` in a mapping. Empty if there is no such list.
pub(crate) fn list<'a>(node: &'a Node, key: &str) -> &'a [Node] {
    match node.get(key).map(|node| &node.content) {
        Some(Content::Sequence(items)) => items,
        _ => &[],
    }
}

/// Whether a patch may change a Gateway API object, judging by the kustomization alone.
fn may_patch_gateway_api(patch: &Node) -> bool {
    match patch.get("target") {
        Some(target) => may_select_gateway_api(target),
        None => text(patch, "patch").or(patch.as_str()).is_some_and(mentions_gateway_api),
    }
}

/// Whether a patch's selector may select a Gateway API object. The selector's group and kind are regular expressions.
/// They are not evaluated: this guesses from their text, and when in doubt says yes.
fn may_select_gateway_api(selector: &Node) -> bool {
    let is_literal = |kind: &str| kind.chars().all(|c| c.is_ascii_alphanumeric());
    let gateway_api_kinds = || Kind::ALL.iter().filter(|kind| mentions_gateway_api(&kind.api_version()));
    match (text(selector, "group"), text(selector, "kind")) {
        (Some(group), _) if !group.is_empty() && !group.contains('*') => group.contains("gateway"),
        (_, Some(kind)) if is_literal(kind) => gateway_api_kinds().any(|known| known.as_str() == kind),
        // The kind is an expression. With `.` or `[` it may match anything. Otherwise it is probably a list such as
        // `A|B`.
        (_, Some(kinds)) => {
            kinds.contains(['.', '[']) || gateway_api_kinds().any(|known| kinds.contains(known.as_str()))
        }
        (_, None) => true,
    }
}

/// The hint with the command that builds the kustomization in this file.
fn hint(kustomization: &Path) -> String {
    format!(
        "build it first: kubectl kustomize {} | portcullis check -",
        folder_argument(kustomization.parent())
    )
}

/// The patch files of all kustomizations, by the kustomization's path.
#[derive(Default)]
pub(crate) struct Patches(BTreeMap<PathBuf, Vec<PathBuf>>);

impl Patches {
    /// Records the patch files that a file currently names.
    pub(crate) fn set(&mut self, file: &Path, relative: &[PathBuf]) {
        if relative.is_empty() {
            self.0.remove(file);
        } else {
            self.0.insert(
                file.to_owned(),
                relative.iter().map(|patch| resolve_relative(file, patch)).collect(),
            );
        }
    }

    /// Cleans up the `diagnostics` that come from patch files.
    ///
    /// A patch file is read like any manifest, but has incomplete objects, and so causes misleading errors. These are
    /// removed. In their place, each file that patches a supported kind gets one error, which says that the patch was
    /// not applied.
    ///
    /// `objects` lists a file's objects, and `display_path` gives its name in diagnostics.
    pub(crate) fn explain(
        &self,
        diagnostics: &mut Vec<Diagnostic>,
        objects: impl Fn(&Path) -> Vec<ObjectKey>,
        display_path: impl Fn(&Path) -> PathBuf,
    ) {
        let mut kustomization_by_patch = BTreeMap::new();
        for (kustomization_path, patches) in &self.0 {
            for patch in patches {
                kustomization_by_patch.insert(patch, kustomization_path);
            }
        }

        let mut patch_files = BTreeSet::new();
        let mut patched = BTreeSet::new();
        let mut errors = Vec::new();
        for (patch, kustomization_path) in kustomization_by_patch {
            let file = Arc::new(display_path(patch));
            let keys = objects(patch);
            if let Some(key) = keys.first() {
                let kustomization_path = display_path(kustomization_path);
                let message =
                    format!("a patch of {}, which has not been built", kustomization_path.display());
                let error = Diagnostic::new(&KUSTOMIZE_PATCH, FieldPath::ROOT, message)
                    .with_hint(hint(&kustomization_path));
                errors.push(error.about(key.clone()).at(at(&file, Location::START)));
            }
            patched.extend(keys);
            patch_files.insert(file);
        }

        diagnostics.retain(|diagnostic| {
            let is_in_patch =
                diagnostic.position.as_ref().is_some_and(|position| patch_files.contains(&position.file));
            let is_about_patched = diagnostic.object.as_ref().is_some_and(|key| patched.contains(key));
            let is_caused_by_patch = if is_in_patch {
                // Within a patch file, errors about the patched object, missing kinds and all warnings come from its
                // being a fragment.
                is_about_patched
                    || !diagnostic.is_error()
                    || [&NO_KIND, &NOT_AN_OBJECT].contains(&diagnostic.rule)
            } else {
                // A patch looks like a duplicate of the object that it patches.
                is_about_patched && diagnostic.rule == &DUPLICATE
            };
            !is_caused_by_patch
        });
        if !errors.is_empty() {
            diagnostics.extend(errors);
            diagnostics.sort_by(|one, other| one.position.cmp(&other.position));
        }
    }
}

/// Resolves a path relative to the directory that contains `file`. It works on the text alone, without following
/// symbolic links.
pub(crate) fn resolve_relative(file: &Path, relative: &Path) -> PathBuf {
    let mut path = file.parent().unwrap_or(file).to_owned();
    for component in relative.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => {
                path.pop();
            }
            other => path.push(other),
        }
    }
    path
}
