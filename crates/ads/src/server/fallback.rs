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

/// Reacts to the NACK of the listener `sent` by removing access logs from it, since a bad log may be the cause.
/// `previous_fallback` is set if `sent` was itself a fallback. `None` if `sent` is not a listener, or if removing logs
/// cannot help.
pub(crate) fn without_logs(
    sent: &Resource,
    nack: &Nack,
    previous_fallback: Option<&Fallback>,
) -> Option<Fallback> {
    // A listener that cannot bind its address would fail without its logs too.
    if nack.reason != NackReason::Invalid {
        return None;
    }
    let resource = sent.listener.as_ref()?.without_logs(&nack.message)?;

    // Nothing was removed, so Envoy would reject the result again.
    if resource.version == sent.version {
        return None;
    }

    // Logs may be removed over several rounds. The message collects Envoy's errors from all rounds.
    let message = match previous_fallback {
        Some(Fallback::WithoutLogs(_, previous)) => format!("{previous}; {}", nack.message).into(),
        _ => Arc::clone(&nack.message),
    };
    Some(Fallback::WithoutLogs(resource, message))
}

/// Chooses what Envoy should serve after it rejected a resource. `accepted` is the older version that Envoy still has,
/// or `None` if Envoy received that version on an earlier stream.
pub(crate) fn for_rejected(rejected: &Resource, accepted: Option<&Resource>) -> Fallback {
    if rejected.body.type_url == ResourceType::Cluster.url() {
        // The old cluster may stay only if it is known to have the TLS settings that the rejected cluster requires.
        let required_tls = backend_tls(rejected);
        let accepted_lacks_tls = required_tls.is_some() && required_tls != accepted.and_then(backend_tls);
        return if accepted_lacks_tls { Fallback::Removed } else { Fallback::LastGood };
    }
    rejected.listener.as_ref().map_or(Fallback::LastGood, |listener| listener.fallback(accepted))
}

/// A copy of a cluster with only its TLS settings, for comparing them. `None` if the cluster uses plaintext.
fn backend_tls(cluster: &Resource) -> Option<Cluster> {
    let Cluster { transport_socket, transport_socket_matches, .. } =
        Cluster::decode(&*cluster.body.value).ok()?;
    let tls = Cluster { transport_socket, transport_socket_matches, ..Cluster::default() };
    (tls != Cluster::default()).then_some(tls)
}
