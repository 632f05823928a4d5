//! Chooses what replaces a listener or cluster that Envoy rejected.
//!
//! Normally Envoy keeps its last accepted version. That is unsafe if the rejected version protects more, for
//! example by adding backend TLS: then the resource is removed, or replaced by one that refuses the traffic.

use std::sync::Arc;

use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use prost::Message;

use super::event::NackReason;
use super::nack::Nack;
use crate::recovery::Fallback;
use crate::resource::{Resource, ResourceType};

/// A fallback that is the rejected listener `sent` without some access logs. `previous_fallback` is set if `sent`
/// was itself a fallback. `None` if `sent` is no listener, or if removing logs cannot help.
pub(crate) fn without_logs(
    sent: &Resource,
    nack: &Nack,
    previous_fallback: Option<&Fallback>,
) -> Option<Fallback> {
    if nack.reason != NackReason::Invalid {
        return None;
    }
    let resource = sent.listener.as_ref()?.without_logs(&nack.message)?;
    if resource.version == sent.version {
        return None;
    }

    let message = match previous_fallback {
        Some(Fallback::WithoutLogs(_, previous)) => format!("{previous}; {}", nack.message).into(),
        _ => Arc::clone(&nack.message),
    };
    Some(Fallback::WithoutLogs(resource, message))
}

/// Chooses what replaces the version that Envoy still has of a rejected resource. `accepted` is that version, or `None`
/// if Envoy received it on an earlier stream.
pub(crate) fn for_rejected(rejected: &Resource, accepted: Option<&Resource>) -> Fallback {
    if rejected.body.type_url == ResourceType::Cluster.url() {
        let required_tls = backend_tls(rejected);
        let accepted_lacks_tls = required_tls.is_some() && required_tls != accepted.and_then(backend_tls);
        return if accepted_lacks_tls { Fallback::Removed } else { Fallback::LastGood };
    }
    rejected.listener.as_ref().map_or(Fallback::LastGood, |listener| listener.fallback(accepted))
}

/// A cluster reduced to its TLS settings. `None` if it uses plaintext.
fn backend_tls(cluster: &Resource) -> Option<Cluster> {
    let Cluster { transport_socket, transport_socket_matches, .. } =
        Cluster::decode(&*cluster.body.value).ok()?;
    let tls = Cluster { transport_socket, transport_socket_matches, ..Cluster::default() };
    (tls != Cluster::default()).then_some(tls)
}
