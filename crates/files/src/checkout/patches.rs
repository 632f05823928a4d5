//! Which fields of which objects a kustomization's patches and replacements change.

use std::sync::Arc;

use portcullis_api::{FieldPath, ObjectKey};

use crate::kustomize::{list, text};
use crate::yaml::{self, Content, Node};

pub(crate) struct Patch {
    /// `None` if it may be any.
    kind: Option<String>,
    name: Option<String>,
    /// Of two steps at most, such as `spec.listeners`.
    fields: Vec<FieldPath>,
}

impl Patch {
    /// Those of a kustomization. `read` gives the text of a file that it names.
    pub(super) fn all(kustomization: &Node, read: &dyn Fn(&str) -> Option<String>) -> Vec<Arc<Patch>> {
        let mut all = Vec::new();
        for patch in ["patches", "patchesJson6902", "patchesStrategicMerge"]
            .iter()
            .flat_map(|key| list(kustomization, key))
        {
            let written = text(patch, "patch").or(text(patch, "path")).or(patch.as_str()).unwrap_or_default();
            yaml::parse(read(written).as_deref().unwrap_or(written), |document| {
                all.extend(
                    document
                        .map(|body| Patch::new(patch.get("target").unwrap_or(&body), changed_fields(&body))),
                );
            });
        }
        for target in list(kustomization, "replacements").iter().flat_map(|it| list(it, "targets")) {
            let fields = list(target, "fieldPaths").iter().filter_map(Node::as_str).map(shortened).collect();
            all.extend(target.get("select").map(|selector| Patch::new(selector, fields)));
        }
        all
    }

    /// `target` is a selector, whose values may be regular expressions, or the patch itself.
    fn new(target: &Node, fields: Vec<FieldPath>) -> Arc<Patch> {
        let literal = |node, key| {
            text(node, key).filter(|it| !it.contains(['*', '+', '|', '[', '(', '^', '$'])).map(str::to_owned)
        };
        Arc::new(Patch {
            kind: literal(target, "kind"),
            name: literal(target.get("metadata").unwrap_or(target), "name"),
            fields,
        })
    }

    pub(super) fn fields_of(&self, key: &ObjectKey) -> &[FieldPath] {
        let fits =
            |expected: &Option<String>, actual: &str| expected.as_deref().is_none_or(|it| it == actual);
        if fits(&self.kind, key.kind.as_str()) && fits(&self.name, &key.name) { &self.fields } else { &[] }
    }
}

/// The fields of a JSON patch or a strategic merge patch.
fn changed_fields(body: &Node) -> Vec<FieldPath> {
    match &body.content {
        Content::Sequence(operations) => {
            operations.iter().filter_map(|it| text(it, "path")).map(shortened).collect()
        }
        _ if body.get("$patch").is_some() => vec![FieldPath::ROOT],
        _ => {
            let blocks = ["spec", "data", "stringData"].into_iter().filter_map(|name| {
                match &body.get(name)?.content {
                    Content::Mapping(entries) => {
                        Some(entries.iter().map(move |entry| FieldPath::of(name).field(&entry.key)))
                    }
                    _ => None,
                }
            });
            blocks.flatten().collect()
        }
    }
}

/// The start of a JSON Pointer or of a path with dots.
fn shortened(path: &str) -> FieldPath {
    path.split(['/', '.'])
        .filter(|step| !step.is_empty())
        .take(2)
        .fold(FieldPath::ROOT, |path, step| path.field(step))
}
