//! The listeners on which a policy is in effect.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};

use super::status::PolicyUse;
use crate::attachment::listeners::DeclaredListeners;
use crate::attachment::policy_hierarchy::{AttachedPolicy, listener_owners, listener_policies};
use crate::attachment::route_attachment::Attachments;
use crate::base::protocol::Protocol;
use crate::base::route_kinds::{RouteKind, RouteProtocol};
use crate::base::view::View;
use crate::references::policy_targets::Target;

/// A listener on which a policy is in effect.
pub(crate) struct CoveredListener {
    pub(crate) owner: ObjectKey,
    pub(crate) name: Arc<str>,
    /// The kind of its routes, unless they carry HTTP.
    pub(crate) l4_route_kind: Option<Kind>,
    /// Its protocol, unless the policy is a route's.
    pub(super) protocol: Option<Protocol>,
    /// Its own policies, the most specific first.
    pub(super) policies: Arc<Vec<AttachedPolicy>>,
}

/// The listeners of a route under one ancestor, or those of a Gateway or ListenerSet on which the policy wins.
pub(crate) fn covered_listeners(
    view: &View<'_>,
    key: &ObjectKey,
    policy_use: &PolicyUse<'_>,
) -> Vec<CoveredListener> {
    let PolicyUse { target, ancestor, merged_into } = *policy_use;
    let covered = |owner: &ObjectKey, name: Arc<str>, route_kind: Option<RouteKind>| CoveredListener {
        policies: listener_policies(view, key.kind, owner, &name),
        l4_route_kind: route_kind.filter(|route| !route.protocol().is_http()).map(RouteKind::kind),
        owner: owner.clone(),
        name,
        protocol: None,
    };
    let mut listeners = Vec::new();
    let winner = if target.object.kind.is_route() {
        let attachments = view.get(&Attachments { route: target.object.clone() });
        let attachments = attachments.iter().filter(|attachment| attachment.parent.key() == ancestor);
        let names = attachments.flat_map(|attachment| attachment.listeners.iter().flatten());
        listeners
            .extend(names.map(|name| covered(ancestor, Arc::clone(name), RouteKind::of(target.object.kind))));
        merged_into
    } else {
        for owner in listener_owners(view, target) {
            let declared = view.get(&DeclaredListeners { owner: owner.clone() });
            for listener in declared.iter().filter(|listener| target.covers(&listener.name)) {
                let route_kinds = listener.protocol.map(RouteKind::for_listener).unwrap_or_default();
                let covered = covered(&owner, listener.name.shared(), route_kinds.first().copied());
                listeners.push(CoveredListener { protocol: listener.protocol, ..covered });
            }
        }
        Some(key)
    };
    let is_won = |listener: &CoveredListener| listener.policies.first().map(|first| &first.policy) == winner;
    listeners.retain(|listener| winner.is_none() || is_won(listener));
    listeners
}

/// If a Gateway or ListenerSet target has only L4 listeners: `Stream`, or `Datagrams` if they are all UDP.
pub(crate) fn l4_protocol(view: &View<'_>, target: &Target) -> Option<RouteProtocol> {
    let mut protocol = None;
    for owner in listener_owners(view, target) {
        let listeners = view.get(&DeclaredListeners { owner });
        for listener in listeners.iter().filter(|listener| target.covers(&listener.name)) {
            protocol = match listener.protocol? {
                Protocol::Http | Protocol::Https | Protocol::Http3 => return None,
                Protocol::Tls | Protocol::Tcp => Some(RouteProtocol::Stream),
                Protocol::Udp => protocol.or(Some(RouteProtocol::Datagrams)),
            };
        }
    }
    protocol
}
