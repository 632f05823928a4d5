//! The objects that may have been read into the wrong namespace, apart from their policies.

use portcullis_api::{Diagnostic, FieldPath, ObjectKey};

use super::documents::parse;
use super::{Edit, NotCompared, Reason};
use crate::diff::{Both, Configuration, Side, absent_targets};
use crate::origin::origin;

/// The old side's are only listed if the new side has none.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let of_side = |side: Side| {
        let configuration = configurations.get(side);
        let mut items = without_namespace(configuration);
        items.extend(in_doubtful_namespace(configuration, side));
        items
    };
    let items = of_side(Side::New);
    if items.is_empty() { of_side(Side::Old) } else { items }
}

/// The first object of each output whose namespace is unknown.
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

/// The objects that `--namespace` separates from their policies or targets.
fn in_doubtful_namespace(configuration: &Configuration, side: Side) -> Vec<NotCompared> {
    let Some(supplied) = configuration.supplied_namespace() else { return Vec::new() };
    let is_supplied =
        |key: &ObjectKey| *key.namespace == *supplied && !has_written_namespace(key, configuration);
    let judge = |(policy, target): (ObjectKey, ObjectKey)| {
        let (placed, other) = if is_supplied(&target) { (&target, &policy) } else { (&policy, &target) };
        is_supplied(placed).then(|| NotCompared {
            reason: Reason::NoNamespace,
            position: configuration.source(side, &origin(placed), None).position,
            object: Some(placed.to_string()),
            change: Edit::Unknown,
            fields: Vec::new(),
            message: Some(format!("--namespace {supplied} separates it from {other}")),
        })
    };
    absent_targets::in_other_namespaces(configuration).into_iter().filter_map(judge).collect()
}

fn has_written_namespace(key: &ObjectKey, configuration: &Configuration) -> bool {
    let Some(position) = configuration.offline().sources.locate(key, &FieldPath::ROOT) else { return true };
    let bytes = configuration.files.as_ref().and_then(|files| files.read(&position.file));
    let documents = parse(&position.file, bytes.as_deref());
    let document = documents.iter().find(|document| document.position == position);
    document.and_then(|document| document.text("/metadata/namespace")).is_some_and(|name| !name.is_empty())
}
