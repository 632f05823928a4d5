//! Keeps the certificate of a host. An existing Gateway is never changed, so what it lacks goes in a ListenerSet.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_model::{Certificate, HostPattern, Listener};
use serde_json::{Value, json};

use super::hosts::HostConverter;
use super::listeners::HostListeners;
use super::source::{Scheme, Source};
use crate::origin::origin;

/// How the reasons begin for which a host would lose its certificate.
pub(super) const NEEDS_LISTENER_SET: &str =
    "its certificate is not in the certificateRefs of its listener, so it needs a ListenerSet";

const HTTPS_PORT: u16 = 443;

impl HostConverter<'_> {
    /// The `parentRefs` for HTTPS, or why the host would lose its certificate.
    pub(super) fn https_parents(
        &mut self,
        listeners: &HostListeners,
        namespaces: &BTreeSet<&Arc<str>>,
    ) -> Result<Vec<Value>, String> {
        let of_gateway = listeners.parents(&self.source.gateway, Scheme::Https);
        let Some(secret) = own_certificate(self.source, self.host) else { return Ok(of_gateway) };
        let is_kept = listeners.of(Scheme::Https).all(|(_, listener)| keeps(listener, &secret, self.host));
        if is_kept && !of_gateway.is_empty() {
            return Ok(of_gateway);
        }
        if let Some(obstacle) = self.obstacle_to_listener_set(listeners) {
            return Err(format!("{NEEDS_LISTENER_SET}. But {obstacle}"));
        }
        let mut ports: BTreeSet<u16> =
            listeners.of(Scheme::Https).map(|(_, listener)| listener.port).collect();
        if ports.is_empty() {
            ports.insert(HTTPS_PORT);
        }
        let listener = |port: &u16| {
            json!({
                "name": format!("https-{port}"), "protocol": "HTTPS", "port": port, "hostname": self.host.to_string(),
                "tls": {"certificateRefs": [{"name": &*secret.name}]},
                "allowedRoutes": allowed_routes(namespaces, &secret.namespace),
            })
        };
        let spec = json!({
            "parentRef": {"name": &*self.source.gateway.name, "namespace": &*self.source.gateway.namespace},
            "listeners": ports.iter().map(listener).collect::<Vec<_>>(),
        });
        let set = self.add(&ObjectKey::new(Kind::ListenerSet, &secret.namespace, &*secret.name), spec);
        let parent = json!({"group": set.kind.group(), "kind": set.kind.as_str(), "name": &*set.name, "namespace": &*set.namespace});
        Ok(vec![parent])
    }

    fn obstacle_to_listener_set(&self, listeners: &HostListeners) -> Option<String> {
        let is_below =
            |other: &&HostPattern| *other != self.host && other.covering().any(|name| name == *self.host);
        if matches!(self.host, HostPattern::Suffix(_))
            && let Some(other) = self.source.hostnames().find(is_below)
        {
            return Some(format!("that would take the requests for {other} too"));
        }
        let store = &self.target.without_ingresses;
        for (name, _) in listeners.of(Scheme::Https) {
            let mut policies = POLICY_KINDS.into_iter().flat_map(|kind| store.list(kind));
            if let Some(policy) = policies.find(|policy| targets_listener(policy, &self.source.gateway, name))
            {
                return Some(format!("{} of the listener {name} would not apply to that", policy.key()));
            }
        }
        None
    }
}

const POLICY_KINDS: [Kind; 4] =
    [Kind::SecurityPolicy, Kind::ClientTrafficPolicy, Kind::BackendTrafficPolicy, Kind::EnvoyExtensionPolicy];

fn targets_listener(policy: &Object, gateway: &ObjectKey, listener: &str) -> bool {
    let Some(targets) = policy.policy() else { return false };
    let is_named = targets.references().any(|to| {
        to.kind.as_str() == Kind::Gateway.as_str()
            && *to.name.as_str() == *gateway.name
            && to.section_name.as_ref().is_some_and(|section| section.as_str() == listener)
    });
    is_named && policy.key().namespace == gateway.namespace
}

/// The Secret that the Ingresses present for a host.
fn own_certificate(source: &Source<'_>, host: &HostPattern) -> Option<ObjectKey> {
    let by_host = &source.listener(Scheme::Https)?.protocol.tls()?.by_host;
    match host.covering().find_map(|name| by_host.get(&name)?.certificate.as_ref()) {
        Some(certificate) => object_key(certificate.origin()),
        None => unread_certificate(source, host),
    }
}

/// An entry of `spec.tls` without hosts serves those that its certificate names. Without the Secret, that may be any of them.
fn unread_certificate(source: &Source<'_>, host: &HostPattern) -> Option<ObjectKey> {
    if *host == HostPattern::Any {
        return None;
    }
    for (_, ingress) in source.ingresses() {
        let mut secrets = ingress
            .tls
            .iter()
            .filter(|entry| entry.hosts.is_empty())
            .filter_map(|entry| ingress.local_object(Kind::Secret, entry.secret_name.as_ref()?));
        if let Some(secret) = secrets.find(|secret| source.input.store.get(secret).is_none())
            && ingress.hosts().iter().any(|name| HostPattern::parse(name) == *host)
        {
            return Some(secret);
        }
    }
    None
}

/// Whether a listener has the certificate, or one for that exact name, which an Ingress's never replaces.
fn keeps(listener: &Listener, secret: &ObjectKey, host: &HostPattern) -> bool {
    let is_it = |certificate: &Arc<Certificate>| {
        *certificate.origin() == origin(secret) || certificate.names().contains(host)
    };
    listener.protocol.tls().is_some_and(|tls| tls.certificates.iter().any(is_it))
}

/// Null for the default, which is the ListenerSet's own namespace.
fn allowed_routes(namespaces: &BTreeSet<&Arc<str>>, own: &str) -> Value {
    let names: Vec<&str> = namespaces.iter().map(|name| &***name).collect();
    if names == [own] {
        return Value::Null;
    }
    let is_listed = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": names});
    json!({"namespaces": {"from": "Selector", "selector": {"matchExpressions": [is_listed]}}})
}
