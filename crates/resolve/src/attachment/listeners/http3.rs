//! Finds the HTTPS listeners to which a ClientTrafficPolicy adds HTTP/3.
//!
//! Such a listener also needs its port on UDP, which can conflict with other listeners. So this one field of the policy
//! is read before listeners are accepted, and the rest of the policy only afterwards.

use std::sync::Arc;

use portcullis_api::{Kind, Object, ObjectKey};

use super::declared::DeclaredListeners;
use crate::attachment::policy_hierarchy::{AttachedPolicy, any_exists, listener_policies};
use crate::base::protocol::Protocol;
use crate::base::view::View;

/// Whether the policy of an HTTPS listener adds HTTP/3, which makes it claim the UDP port too.
pub(crate) fn enables_http3(view: &View<'_>, owner: &ObjectKey, name: &Arc<str>) -> bool {
    if !any_exists(view, Kind::ClientTrafficPolicy) {
        return false;
    }

    // The first policy is the most specific one, and so the one in effect.
    let policies = listener_policies(view, Kind::ClientTrafficPolicy, owner, name);
    policies.first().is_some_and(|policy| has_http3(view, policy))
}

/// The ports of the HTTPS listeners of a Gateway or ListenerSet whose policy has `http3`, even if that policy is invalid.
pub(crate) fn http3_ports(view: &View<'_>, owner: &ObjectKey) -> Vec<u16> {
    if !any_exists(view, Kind::ClientTrafficPolicy) {
        return Vec::new();
    }

    let mut ports = Vec::new();
    let declared = view.get(&DeclaredListeners { owner: owner.clone() });
    for listener in declared.iter() {
        let policies = listener_policies(view, Kind::ClientTrafficPolicy, owner, &listener.name.shared());
        let is_https = matches!(listener.protocol, Some(Protocol::Https | Protocol::Http3));
        if is_https && policies.first().is_some_and(|policy| has_http3(view, policy)) {
            ports.push(listener.port);
        }
    }
    ports
}

/// Whether a ClientTrafficPolicy sets `http3`.
fn has_http3(view: &View<'_>, attached: &AttachedPolicy) -> bool {
    let Some(Object::ClientTrafficPolicy(policy)) = view.object(&attached.policy) else { return false };
    policy.spec.http3.is_some()
}
