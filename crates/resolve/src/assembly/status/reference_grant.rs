//! The diagnostics of a ReferenceGrant.

use portcullis_api::{FieldPath, Kind, ObjectKey};

use crate::base::causes::GRANTED_POLICIES_NOT_WATCHED;
use crate::base::finding::Finding;
use crate::base::outcome::Outcome;
use crate::base::view::View;

/// Warns if the grant lets policies from a namespace that we do not watch select objects in the grant's namespace. We
/// cannot see such policies, and so do not enforce them. The grant is the only sign that they may exist.
pub(super) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(grant) = view.reference_grant(key) else { return Outcome::default() };
    let mut findings = Vec::new();
    for (index, from) in grant.spec.from.iter().enumerate() {
        let Some(kind) = Kind::of(from.group.as_str(), from.kind.as_str()) else { continue };
        let mut granted_kinds =
            grant.spec.to.iter().filter_map(|to| Kind::of(to.group.as_str(), to.kind.as_str()));
        let may_select = kind.is_envoy_gateway_policy()
            && granted_kinds.any(|granted| kind.target_kinds().contains(&granted));
        if may_select && !view.is_watched(from.namespace.as_str()) {
            let path = FieldPath::of("spec").field("from").index(index);
            let message = format!(
                "no {kind} of the namespace {} is enforced, because this controller does not watch it",
                from.namespace
            );
            findings.push(Finding::new(&GRANTED_POLICIES_NOT_WATCHED, path, message));
        }
    }
    Outcome::new(key, None, &findings)
}
