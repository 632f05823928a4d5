//! Finds which fields of which objects a kustomization's patches and replacements change.
//!
//! When a GitOps repository is checked, patches are not applied. Instead, the fields that they change count as unknown,
//! so that no error is reported for a value that a patch replaces.

use std::sync::Arc;

use portcullis_api::{FieldPath, ObjectKey};

use crate::kustomize::{list, text};
use crate::yaml::{self, Content, Node};

/// What one patch or replacement may change. Its values are not recorded.
pub(crate) struct Patch {
    /// The kind of the objects that it applies to. `None` if that may be any kind.
    kind: Option<String>,
    /// The name of the objects that it applies to. `None` if that may be any name.
    name: Option<String>,
    /// The changed fields. Each path is cut to two steps at most, such as `spec.listeners`, and stands for everything
    /// below it.
    fields: Vec<FieldPath>,
}

impl Patch {
    /// All patches and replacements of a kustomization. `read` gives the text of a file that the kustomization names.
    pub(super) fn all(kustomization: &Node, read: &dyn Fn(&str) -> Option<String>) -> Vec<Arc<Patch>> {
        let mut all = Vec::new();
        for key in ["patches", "patchesJson6902", "patchesStrategicMerge"] {
            for entry in list(kustomization, key) {
                // This is the name of a file with the patch, or else the patch itself.
                let written =
                    text(entry, "patch").or(text(entry, "path")).or(entry.as_str()).unwrap_or_default();
                let file_text = read(written);
                yaml::parse(file_text.as_deref().unwrap_or(written), |document| {
                    let Ok(body) = document else { return };

                    // Without a `target`, a strategic merge patch names its object by its own `kind` and `metadata`.
                    let target = entry.get("target").unwrap_or(&body);
                    all.push(Patch::new(target, changed_fields(&body)));
                });
            }
        }

        for target in
            list(kustomization, "replacements").iter().flat_map(|replacement| list(replacement, "targets"))
        {
            let Some(selector) = target.get("select") else { continue };
            let fields =
                list(target, "fieldPaths").iter().filter_map(Node::as_str).map(first_two_steps).collect();
            all.push(Patch::new(selector, fields));
        }
        all
    }

    /// A patch that changes `fields` in the objects that `target` selects. `target` is either a kustomize selector, or
    /// the body of a strategic merge patch.
    fn new(target: &Node, fields: Vec<FieldPath>) -> Arc<Patch> {
        Arc::new(Patch {
            kind: literal(target, "kind"),
            name: literal(target.get("metadata").unwrap_or(target), "name"),
            fields,
        })
    }

    /// The fields that this patch may change in the object `key`.
    pub(super) fn fields_of(&self, key: &ObjectKey) -> &[FieldPath] {
        let matches_kind = self.kind.as_deref().is_none_or(|kind| kind == key.kind.as_str());
        let matches_name = self.name.as_deref().is_none_or(|name| name == &*key.name);
        if matches_kind && matches_name { &self.fields } else { &[] }
    }
}

/// The value of `key` in a selector. `None` if it is missing, or looks like a regular expression. Expressions are not
/// evaluated, but assumed to match anything.
fn literal(selector: &Node, key: &str) -> Option<String> {
    let value = text(selector, key)?;
    if value.contains(['*', '+', '|', '[', '(', '^', '$']) { None } else { Some(value.to_owned()) }
}

/// The fields that a JSON patch or a strategic merge patch changes.
fn changed_fields(body: &Node) -> Vec<FieldPath> {
    if let Content::Sequence(operations) = &body.content {
        return operations
            .iter()
            .filter_map(|operation| text(operation, "path"))
            .map(first_two_steps)
            .collect();
    }
    // This directive deletes or replaces the whole object.
    if body.get("$patch").is_some() {
        return vec![FieldPath::ROOT];
    }

    let mut fields = Vec::new();
    for name in ["spec", "data", "stringData"] {
        if let Some(Node { content: Content::Mapping(entries), .. }) = body.get(name) {
            fields.extend(entries.iter().map(|entry| FieldPath::of(name).field(&entry.key)));
        }
    }
    fields
}

/// The first two steps of a JSON Pointer or of a path with dots.
fn first_two_steps(path: &str) -> FieldPath {
    let mut field_path = FieldPath::ROOT;
    for step in path.split(['/', '.']).filter(|step| !step.is_empty()).take(2) {
        field_path = field_path.field(step);
    }
    field_path
}
