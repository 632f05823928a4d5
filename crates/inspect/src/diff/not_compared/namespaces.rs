//! Warns when `diff` may have read objects into the wrong namespace.
//!
//! Manifests often leave the namespace for a deployment tool to fill in. If `diff` assumes the wrong namespace, a
//! policy no longer attaches to its route in the comparison, and removing that policy would seem to change nothing.

use portcullis_api::{Diagnostic, FieldPath, ObjectKey};

use super::documents::parse;
use super::{Edit, NotCompared, Reason};
use crate::diff::{Both, Configuration, Side, absent_targets};
use crate::origin::origin;

/// The objects with a doubtful namespace in the new configuration. Those of the old configuration are only listed if
/// the new one has none.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let items = find_on_side(configurations.new, Side::New);
    if items.is_empty() { find_on_side(configurations.old, Side::Old) } else { items }
}

fn find_on_side(configuration: &Configuration, side: Side) -> Vec<NotCompared> {
    let mut items = without_namespace(configuration);
    items.extend(in_doubtful_namespace(configuration, side));
    items
}

/// The objects for which the loader warned of a missing namespace. It warns once for each rendered input, about the
/// first such object.
fn without_namespace(configuration: &Configuration) -> Vec<NotCompared> {
    let item = |warning: Diagnostic| NotCompared {
        reason: Reason::NoNamespace,
        position: warning.position.as_ref().map(ToString::to_string),
        object: warning.object.as_ref().map(ToString::to_string),
        change: Edit::Unknown,
        fields: Vec::new(),
        message: Some(warning.message),
    };
    configuration.missing_namespaces().into_iter().map(item).collect()
}

/// The objects that `--namespace` has placed in a different namespace than the policy or target that they seem to
/// belong to.
fn in_doubtful_namespace(configuration: &Configuration, side: Side) -> Vec<NotCompared> {
    let Some(supplied) = configuration.supplied_namespace() else { return Vec::new() };
    let has_supplied_namespace =
        |key: &ObjectKey| *key.namespace == *supplied && !has_written_namespace(key, configuration);

    let mut items = Vec::new();
    for (policy, target) in absent_targets::in_other_namespaces(configuration) {
        let (placed, other) = if has_supplied_namespace(&target) {
            (&target, &policy)
        } else if has_supplied_namespace(&policy) {
            (&policy, &target)
        } else {
            continue;
        };
        items.push(NotCompared {
            reason: Reason::NoNamespace,
            position: configuration.source(side, &origin(placed), None).position,
            object: Some(placed.to_string()),
            change: Edit::Unknown,
            fields: Vec::new(),
            message: Some(format!("--namespace {supplied} separates it from {other}")),
        });
    }
    items
}

/// Whether the object's manifest names a namespace. Also true for an object without a manifest, such as a placeholder.
fn has_written_namespace(key: &ObjectKey, configuration: &Configuration) -> bool {
    let Some(position) = configuration.offline().sources.locate(key, &FieldPath::ROOT) else { return true };
    let bytes = configuration.files.as_ref().and_then(|files| files.read(&position.file));
    let documents = parse(&position.file, bytes.as_deref());
    let document = documents.iter().find(|document| document.position == position);
    document.and_then(|document| document.text("/metadata/namespace")).is_some_and(|name| !name.is_empty())
}
