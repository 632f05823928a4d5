//! Tells a route's owner when its traffic fails because of a policy that cannot be enforced.
//!
//! Such a route gets `ResolvedRefs=False`, although none of its own references is at fault. Health checks such as Argo
//! CD's read only `Accepted` and `ResolvedRefs`, so one of the two must show the failure. It cannot be `Accepted`, because
//! the conformance suite requires `Accepted=True` of a route whose policy is invalid. The route gets no diagnostic for
//! this, because the policy already has one.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::ObjectKey;

use crate::assembly::attached_routes::{self, AttachedRoute};
use crate::assembly::served_listeners::ListenerStates;
use crate::attachment::gateways::parent_of;
use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::policy_attachment::UnappliedPolicies;
use crate::attachment::route_attachment::Attachment;
use crate::attachment::routes::ResolvedRoute;
use crate::base::causes::BACKEND_TLS_UNUSABLE;
use crate::base::memo::{Barrier, Query};
use crate::base::origin::origin;
use crate::base::view::View;

/// The reason of `ResolvedRefs=False` when only policies are at fault. If a reference of the route itself does not
/// resolve, the reason for that is used instead.
pub(super) const REASON: &str = "PolicyNotEnforced";

/// A message for each policy that fails some of a route's traffic through one parent.
pub(super) fn messages(
    view: &View<'_>,
    key: &ObjectKey,
    route: &AttachedRoute,
    attachment: &Attachment,
) -> BTreeSet<String> {
    let mut messages = BTreeSet::new();
    let (Ok(listeners), Some(resolved)) = (&attachment.listeners, route.resolved_route.as_ref()) else {
        return messages;
    };
    messages.extend(messages_for_every_parent(resolved).map(str::to_owned));

    let parent = attachment.parent.key();
    if let Some(variants) = &route.variants {
        for failure in &variants.policy_failures {
            if failure.parent == *parent && listeners.contains(&failure.listener) {
                messages.insert(not_enforced_message(key, &failure.policy));
            }
        }
    }

    // A Service has no listeners of its own that a policy could block.
    if attachment.parent.is_service() {
        return messages;
    }

    let blocks = view.get(&ParentBlocks { parent: parent.clone() });
    for listener in blocks.listeners.iter().filter(|listener| listeners.contains(listener)) {
        messages.insert(format!("a policy blocks the listener {listener}, whose status says why"));
    }
    for policy in blocks.backend_policies.iter().filter(|policy| targets_backend_of_route(view, key, policy))
    {
        messages.insert(not_enforced_message(key, policy));
    }
    messages
}

/// The messages that apply under every parent of the route. They are about policies that block the route itself, and
/// about backends whose TLS settings cannot be used.
fn messages_for_every_parent(route: &ResolvedRoute) -> impl Iterator<Item = &str> {
    let blocks = route.blocked.as_ref().map_or_default(|blocked| &*blocked.policies);
    let backends = route.findings.iter().filter(|finding| finding.cause == &BACKEND_TLS_UNUSABLE);
    blocks.iter().map(|block| &*block.message).chain(backends.map(|finding| &*finding.message))
}

/// Whether a BackendTLSPolicy targets one of the route's backends.
fn targets_backend_of_route(view: &View<'_>, route: &ObjectKey, policy: &ObjectKey) -> bool {
    let policy = origin(policy);
    let clusters = attached_routes::clusters(view, route);
    clusters.iter().filter_map(|cluster| cluster.tls.as_ref()).any(|tls| tls.origin == policy)
}

/// The message that a policy cannot be enforced. A policy of another namespace is not named, because the route's owner
/// may not be allowed to see it.
fn not_enforced_message(route: &ObjectKey, policy: &ObjectKey) -> String {
    let name = if policy.namespace == route.namespace {
        policy.to_string()
    } else {
        format!("the {} of another namespace", policy.kind)
    };
    format!("{name} cannot be enforced, so the traffic that it covers fails")
}

/// Query: the listeners and backends that policies block for all routes of a Gateway or ListenerSet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ParentBlocks {
    parent: ObjectKey,
}

#[derive(Debug, PartialEq, Eq)]
struct Blocks {
    /// The names of the blocked listeners.
    listeners: Vec<Arc<str>>,
    /// The BackendTLSPolicies that are not in effect for the Gateway. Their backends are blocked.
    backend_policies: Arc<BTreeSet<ObjectKey>>,
}

impl Query for ParentBlocks {
    type Value = Blocks;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::Unserved)
    }

    fn compute(&self, view: &View<'_>) -> Blocks {
        let declared = view.get(&DeclaredListeners { owner: self.parent.clone() });
        let states = view.get(&ListenerStates { owner: self.parent.clone() });
        let blocked =
            declared.iter().zip(states.iter()).filter(|(_, state)| !state.blocking_policies.is_empty());
        let unapplied = parent_of(view, &self.parent).map(|gateway| view.get(&UnappliedPolicies { gateway }));
        Blocks {
            listeners: blocked.map(|(listener, _)| listener.name.shared()).collect(),
            backend_policies: unapplied.unwrap_or_default(),
        }
    }
}
