//! Sets the trusted proxies for all sites (Gateways) of a folder of manifests.
//!
//! Behind a load balancer or a tunnel, every request has that proxy as its peer, so allow lists and rate limits would
//! see only its address. For a trusted proxy, the gateway takes the client's address from `X-Forwarded-For` instead.
//! The setting is kept in one ClientTrafficPolicy, which selects every Gateway.

use ipnet::IpNet;
use portcullis_controller_core::FatalError;
use portcullis_model::{ClientIpSource, Listener, Model};
use serde_json::{Value, json};

use super::access_rules::privileged_networks;
use super::fields::Fields;
use super::folder::Folder;
use super::manifest::{ENVOY_GATEWAY_API, GATEWAY, ObjectId, SECURITY_POLICY};

const FILE: &str = "trusted-proxies.yaml";
const NETWORKS: &str = "/spec/clientIPDetection/xForwardedFor/trustedCIDRs";
const COMMENT: &str = "For all sites: if the peer is in these networks, X-Forwarded-For names the client.";

/// The ID of the policy.
///
/// If two policies select a Gateway, the first by name applies. This name begins with `0` so that it wins over a policy
/// that the user adds. The user then sees an error on that policy. If this one lost instead, allow lists would silently
/// take the proxy's address for the client's.
fn policy_id() -> ObjectId {
    ObjectId {
        kind: "ClientTrafficPolicy".into(),
        namespace: "default".into(),
        name: "0-trusted-proxies".into(),
    }
}

/// The networks of the trusted proxies, separated by commas. `None` if there are none.
pub(super) fn describe(folder: &Folder) -> Option<String> {
    let networks = written_networks(folder);
    if networks.is_empty() { None } else { Some(networks.join(", ")) }
}

/// The networks of the trusted proxies, as they are written.
fn written_networks(folder: &Folder) -> Vec<&str> {
    let Some(policy) = folder.get(&policy_id()) else { return Vec::new() };
    policy.value.items(NETWORKS).iter().filter_map(Value::as_str).collect()
}

/// The networks of the trusted proxies, parsed.
fn trusted_networks(folder: &Folder) -> impl Iterator<Item = IpNet> {
    written_networks(folder).into_iter().filter_map(|network| network.parse().ok())
}

/// Whether two networks have an address in common, in which case one contains the other.
fn overlap(one: &IpNet, other: &IpNet) -> bool {
    one.contains(other) || other.contains(one)
}

/// The first network of trusted proxies that has an address in common with these networks.
pub(super) fn overlapping(folder: &Folder, networks: &[IpNet]) -> Option<IpNet> {
    trusted_networks(folder).find(|proxies| networks.iter().any(|network| overlap(network, proxies)))
}

/// Replaces the networks of the trusted proxies. If `networks` is empty, the policy is removed, unless the user has
/// added other settings to it.
pub(super) fn set(folder: &mut Folder, networks: &[IpNet]) -> Result<(), FatalError> {
    if let Some(everyone) = networks.iter().find(|network| network.prefix_len() == 0) {
        return Err(FatalError::usage(format!("with {everyone}, every client could choose its address"))
            .hint("name only the proxies, such as 127.0.0.1,::1 for a tunnel on this machine"));
    }
    refuse_opening_to_everyone(folder, networks)?;

    if folder.get(&policy_id()).is_none() {
        let mut policy = policy_id().to_object(ENVOY_GATEWAY_API);
        policy.push("/spec/targetSelectors", json!({"group": "gateway.networking.k8s.io", "kind": GATEWAY}));
        folder.add(&folder.root.join(FILE), COMMENT, &policy)?;
    }

    let networks = networks.iter().map(|network| network.trunc().to_string()).collect();
    folder.update(&policy_id(), |policy| policy.set_or_remove(NETWORKS, networks))?;
    if folder.get(&policy_id()).is_some_and(|policy| policy.settings().next().is_none()) {
        folder.remove(&policy_id())?;
    }
    Ok(())
}

/// Fails if trusting only the networks `kept` would open a site to everyone.
///
/// Once a proxy is no longer trusted, its own address counts as the client's. If some policy allows that address, or
/// lets it skip the login, the policy would then do so for every client behind the proxy.
fn refuse_opening_to_everyone(folder: &Folder, kept: &[IpNet]) -> Result<(), FatalError> {
    for removed in
        trusted_networks(folder).filter(|network| !kept.iter().any(|other| other.contains(network)))
    {
        for policy in folder.manifests_of_kind(SECURITY_POLICY) {
            if privileged_networks(policy).iter().any(|allowed| overlap(allowed, &removed)) {
                let hint = format!(
                    "take it out of that allow list first; if no proxy is there any more, edit or delete {FILE}"
                );
                return Err(policy
                    .obstacle(format!("would allow everyone behind a proxy in {removed}"))
                    .hint(hint));
            }
        }
    }
    Ok(())
}

/// The listeners that have routes, but on which the folder's trusted proxies are not in effect, for example because
/// another ClientTrafficPolicy applies. Each comes with a sentence for the user.
pub(super) fn gaps<'m>(folder: &Folder, model: &'m Model) -> Vec<(&'m Listener, String)> {
    if describe(folder).is_none() {
        return Vec::new();
    }

    let mut gaps = Vec::new();
    for listener in model.ports.values().flat_map(|port| &port.listeners) {
        if listener.routes.is_empty() || listener.client.client_ip.source != ClientIpSource::Peer {
            continue;
        }
        let sentence = format!(
            "the trusted proxies do not apply to the listener {} of {}",
            listener.id.name, listener.id.gateway
        );
        gaps.push((&**listener, sentence));
    }
    gaps
}
