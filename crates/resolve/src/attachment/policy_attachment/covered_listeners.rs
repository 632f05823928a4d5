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
    /// The kind of the listener's routes if they are TLS, TCP or UDP routes. `None` if they carry HTTP.
    pub(crate) l4_route_kind: Option<Kind>,
    /// The listener's protocol. `None` if the policy is on a route.
    pub(super) protocol: Option<Protocol>,
    /// The policies that cover the listener, including those on its owner but not those on routes. The most specific is first.
    pub(super) policies: Arc<Vec<AttachedPolicy>>,
}

impl CoveredListener {
    /// A listener with its policies of `policy_kind`. `route_kind` is the kind of its routes. `protocol` is left as `None`,
    /// for the caller to set if the policy is not on a route.
    fn new(
        view: &View<'_>,
        policy_kind: Kind,
        owner: &ObjectKey,
        name: Arc<str>,
        route_kind: Option<RouteKind>,
    ) -> CoveredListener {
        CoveredListener {
            policies: listener_policies(view, policy_kind, owner, &name),
            l4_route_kind: route_kind.filter(|route| !route.protocol().is_http()).map(RouteKind::kind),
            owner: owner.clone(),
            name,
            protocol: None,
        }
    }

    /// Whether `policy` is the listener's most specific one, and so in effect on it.
    fn has_in_effect(&self, policy: &ObjectKey) -> bool {
        self.policies.first().is_some_and(|first| first.policy == *policy)
    }
}

/// The listeners on which the policy `key` is in effect through `policy_use`: one of its targets, under one ancestor.
///
/// - If the target is a route, these are the route's listeners in that ancestor. If the policy is merged into a
///   listener's policy there (`merged_into`), only the listeners with that policy count.
/// - If the target is a Gateway or ListenerSet, these are its listeners on which no other policy takes precedence.
pub(crate) fn covered_listeners(
    view: &View<'_>,
    key: &ObjectKey,
    policy_use: &PolicyUse<'_>,
) -> Vec<CoveredListener> {
    let PolicyUse { target, ancestor, merged_into } = *policy_use;
    let mut listeners = Vec::new();

    if target.object.kind.is_route() {
        let route_kind = RouteKind::from_kind(target.object.kind);
        let attachments = view.get(&Attachments { route: target.object.clone() });
        for attachment in attachments.iter().filter(|attachment| attachment.parent.key() == ancestor) {
            let Ok(names) = &attachment.listeners else { continue };
            for name in names {
                listeners.push(CoveredListener::new(view, key.kind, ancestor, Arc::clone(name), route_kind));
            }
        }
        if let Some(listener_policy) = merged_into {
            listeners.retain(|listener| listener.has_in_effect(listener_policy));
        }
        return listeners;
    }

    for owner in listener_owners(view, target) {
        let declared = view.get(&DeclaredListeners { owner: owner.clone() });
        for listener in declared.iter().filter(|listener| target.covers(&listener.name)) {
            let route_kinds = listener.protocol.map_or_default(RouteKind::for_listener);

            // Only the first kind is needed, to tell whether the listener's routes carry HTTP.
            let route_kind = route_kinds.first().copied();
            let covered = CoveredListener::new(view, key.kind, &owner, listener.name.shared(), route_kind);
            if covered.has_in_effect(key) {
                listeners.push(CoveredListener { protocol: listener.protocol, ..covered });
            }
        }
    }
    listeners
}

/// The protocol of a Gateway or ListenerSet target that has only L4 listeners: `Datagrams` if they are all UDP, and else
/// `Stream`. `None` if it has no listener, or one whose protocol is HTTP or unknown.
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
