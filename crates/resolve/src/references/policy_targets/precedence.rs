//! Which policy of a kind applies to a target.
//!
//! Source: GEP-713, "Conflict resolution"; `BackendTLSPolicySpec.targetRefs` field documentation.

use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::{Kind, ObjectKey};

use super::{Target, attachments};
use crate::base::age::CreationOrder;
use crate::base::memo::Query;
use crate::base::view::View;

/// The policy that applies to a target. A policy on the section takes precedence over one on the whole object.
pub(crate) fn effective_policy(view: &View<'_>, kind: Kind, target: Target) -> Option<ObjectKey> {
    if target.section.is_some()
        && let Some(on_section) = winner(view, kind, target.clone())
    {
        return Some(on_section);
    }
    winner(view, kind, Target { section: None, ..target })
}

/// Returns the policy that wins among those on exactly this target: the oldest, then the first by `namespace/name`. The
/// others are `Conflicted`.
///
/// Validity plays no part. If the oldest policy is invalid or was rejected, a newer one does not take its place.
pub(crate) fn winner(view: &View<'_>, kind: Kind, target: Target) -> Option<ObjectKey> {
    Option::clone(&view.get(&Winner { kind, target }))
}

/// Query: the result of `winner`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Winner {
    kind: Kind,
    target: Target,
}

impl Query for Winner {
    type Value = Option<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> Option<ObjectKey> {
        let attached = attachments(view, self.kind, &self.target.object);
        let candidates = attached.iter().filter(|attachment| attachment.section == self.target.section);
        candidates.map(|attachment| creation_order(view, &attachment.policy)).min().map(|oldest| oldest.key)
    }
}

/// Returns the key that sorts policies from oldest to newest.
///
/// A policy that failed validation has no stored object, so its age is read from the `metadata` of the raw manifest.
pub(crate) fn creation_order(view: &View<'_>, policy: &ObjectKey) -> CreationOrder {
    if let Some(admitted) = view.object(policy) {
        return CreationOrder::new(policy, admitted.metadata());
    }

    let written = view.admission_error(policy).and_then(|rejection| rejection.written.get("metadata"));
    let metadata: Option<ObjectMeta> =
        written.and_then(|written| serde_json::from_value(written.clone()).ok());
    CreationOrder::new(policy, &metadata.unwrap_or_default())
}
