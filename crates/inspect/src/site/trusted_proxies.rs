//! The proxies in front of all sites of a folder: one ClientTrafficPolicy, which selects every Gateway.

use ipnet::IpNet;
use portcullis_controller_core::FatalError;
use portcullis_model::{ClientIpSource, Listener, Model};
use serde_json::json;

use super::access_rules::privileged_networks;
use super::fields::Fields;
use super::folder::Folder;
use super::manifest::{ENVOY_GATEWAY_API, GATEWAY, ObjectId, SECURITY_POLICY};

const FILE: &str = "trusted-proxies.yaml";
const NETWORKS: &str = "/spec/clientIPDetection/xForwardedFor/trustedCIDRs";
const COMMENT: &str = "For all sites: if the peer is in these networks, X-Forwarded-For names the client.";

/// Of two policies for a Gateway, the first by name applies. The other is then an error, and no allow list sees the proxy.
fn id() -> ObjectId {
    ObjectId {
        kind: "ClientTrafficPolicy".into(),
        namespace: "default".into(),
        name: "0-trusted-proxies".into(),
    }
}

/// The networks, separated by commas.
pub(super) fn describe(folder: &Folder) -> Option<String> {
    let networks: Vec<&str> =
        folder.get(&id())?.value.items(NETWORKS).iter().filter_map(|it| it.as_str()).collect();
    (!networks.is_empty()).then(|| networks.join(", "))
}

fn current(folder: &Folder) -> impl Iterator<Item = IpNet> {
    let listed = folder.get(&id()).into_iter().flat_map(|policy| policy.value.items(NETWORKS));
    listed.filter_map(|network| network.as_str()?.parse().ok())
}

/// The first network of trusted proxies that has an address in common with these networks.
pub(super) fn overlapping(folder: &Folder, networks: &[IpNet]) -> Option<IpNet> {
    current(folder)
        .find(|proxies| networks.iter().any(|other| other.contains(proxies) || proxies.contains(other)))
}

/// Replaces the networks. Without any, the policy is removed, unless the user has added to it.
pub(super) fn set(folder: &mut Folder, networks: &[IpNet]) -> Result<(), FatalError> {
    if let Some(everyone) = networks.iter().find(|network| network.prefix_len() == 0) {
        return Err(FatalError::usage(format!("with {everyone}, every client could choose its address"))
            .hint("name only the proxies, such as 127.0.0.1,::1 for a tunnel on this machine"));
    }
    refuse_opening(folder, networks)?;

    if folder.get(&id()).is_none() {
        let mut policy = id().to_object(ENVOY_GATEWAY_API);
        policy.push("/spec/targetSelectors", json!({"group": "gateway.networking.k8s.io", "kind": GATEWAY}));
        folder.add(&folder.root.join(FILE), COMMENT, &policy)?;
    }
    let networks = networks.iter().map(|network| network.trunc().to_string()).collect();
    folder.update(&id(), |policy| policy.assign(NETWORKS, networks))?;
    if folder.get(&id()).is_some_and(|policy| policy.settings().next().is_none()) {
        folder.remove(&id())?;
    }
    Ok(())
}

/// A proxy that is no longer trusted is the client, so an allow list that has its address would admit everyone behind it.
fn refuse_opening(folder: &Folder, kept: &[IpNet]) -> Result<(), FatalError> {
    for removed in current(folder).filter(|network| !kept.iter().any(|other| other.contains(network))) {
        let overlaps = |allowed: &IpNet| allowed.contains(&removed) || removed.contains(allowed);
        if let Some(policy) = folder
            .manifests_of_kind(SECURITY_POLICY)
            .find(|policy| privileged_networks(policy).iter().any(overlaps))
        {
            return Err(policy.obstacle(format!("would allow everyone behind a proxy in {removed}"))
                .hint(format!("take it out of that allow list first; if no proxy is there any more, edit or delete {FILE}")));
        }
    }
    Ok(())
}

/// The listeners of HTTP routes that take a trusted proxy for the client, each with a sentence that says so.
pub(super) fn gaps<'m>(folder: &Folder, model: &'m Model) -> Vec<(&'m Listener, String)> {
    if describe(folder).is_none() {
        return Vec::new();
    }
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let uncovered = listeners.filter(|listener| {
        !listener.routes.is_empty() && listener.client.client_ip.source == ClientIpSource::Peer
    });
    let sentence = |listener: &Listener| {
        format!(
            "the trusted proxies do not apply to the listener {} of {}",
            listener.id.name, listener.id.gateway
        )
    };
    uncovered.map(|listener| (&**listener, sentence(listener))).collect()
}
