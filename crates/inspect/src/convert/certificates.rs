//! Makes sure that a converted host still presents the certificate that its Ingress names.
//!
//! In the Gateway API, certificates belong to listeners, not to routes. The conversion never changes an existing
//! Gateway, so if the Gateway's listeners lack the certificate, it writes a ListenerSet with a listener for the host.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_model::{HostPattern, Listener};
use serde_json::{Value, json};

use super::hosts::HostConverter;
use super::listeners::HostListeners;
use super::source::{Scheme, Source};
use crate::origin::origin;

/// The beginning of each reason that is reported for a host that would lose its certificate.
pub(super) const NEEDS_LISTENER_SET: &str =
    "its certificate is not in the certificateRefs of its listener, so it needs a ListenerSet";

const HTTPS_PORT: u16 = 443;

impl HostConverter<'_> {
    /// The `parentRefs` of the host's HTTPS routes, or why the host would lose its certificate.
    ///
    /// These are the Gateway's listeners if they all present the host's certificate. Otherwise a ListenerSet with that
    /// certificate is added, which admits the routes of `namespaces`.
    pub(super) fn https_parents(
        &mut self,
        listeners: &HostListeners,
        namespaces: &BTreeSet<&Arc<str>>,
    ) -> Result<Vec<Value>, String> {
        let gateway_parents = listeners.parents(&self.source.gateway, Scheme::Https);
        let Some(secret) = ingress_certificate(self.source, self.host) else { return Ok(gateway_parents) };
        let all_present_certificate = listeners
            .for_scheme(Scheme::Https)
            .all(|(_, listener)| presents_certificate(listener, &secret, self.host));
        if all_present_certificate && !gateway_parents.is_empty() {
            return Ok(gateway_parents);
        }

        if let Some(obstacle) = self.obstacle_to_listener_set(listeners) {
            return Err(format!("{NEEDS_LISTENER_SET}. But {obstacle}"));
        }
        let mut ports: BTreeSet<u16> =
            listeners.for_scheme(Scheme::Https).map(|(_, listener)| listener.port).collect();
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

        let listener_set =
            self.add(&ObjectKey::new(Kind::ListenerSet, &secret.namespace, &*secret.name), spec);
        let parent = json!({"group": listener_set.kind.group(), "kind": listener_set.kind.as_str(), "name": &*listener_set.name, "namespace": &*listener_set.namespace});
        Ok(vec![parent])
    }

    /// Why a ListenerSet for the host would change behaviour. `None` if it would not.
    fn obstacle_to_listener_set(&self, listeners: &HostListeners) -> Option<String> {
        // A listener for `*.example.com` would also take the requests of narrower hosts such as `a.example.com`, whose
        // routes are not attached to it.
        let is_narrower_host =
            |other: &&HostPattern| *other != self.host && other.covering().any(|name| name == *self.host);
        if matches!(self.host, HostPattern::Suffix(_))
            && let Some(other) = self.source.hostnames().find(is_narrower_host)
        {
            return Some(format!("that would take the requests for {other} too"));
        }

        // A policy that targets one of the Gateway's listeners by name would not apply to the ListenerSet's listener.
        let store = &self.target.without_ingresses;
        for (name, _) in listeners.for_scheme(Scheme::Https) {
            let mut policies = POLICY_KINDS.into_iter().flat_map(|kind| store.list(kind));
            if let Some(policy) = policies.find(|policy| targets_listener(policy, &self.source.gateway, name))
            {
                return Some(format!("{} of the listener {name} would not apply to that", policy.key()));
            }
        }
        None
    }
}

/// The kinds of policy that can target a single listener.
const POLICY_KINDS: [Kind; 4] =
    [Kind::SecurityPolicy, Kind::ClientTrafficPolicy, Kind::BackendTrafficPolicy, Kind::EnvoyExtensionPolicy];

/// Whether the policy targets this listener of the Gateway by its `sectionName`.
fn targets_listener(policy: &Object, gateway: &ObjectKey, listener: &str) -> bool {
    let Some(targets) = policy.policy() else { return false };
    let is_named = targets.references().any(|target| {
        target.kind.as_str() == Kind::Gateway.as_str()
            && *target.name.as_str() == *gateway.name
            && target.section_name.as_ref().is_some_and(|section| section.as_str() == listener)
    });
    is_named && policy.key().namespace == gateway.namespace
}

/// The Secret with the certificate that is presented for `host` while the Ingresses are served.
fn ingress_certificate(source: &Source<'_>, host: &HostPattern) -> Option<ObjectKey> {
    let by_host = &source.listener(Scheme::Https)?.protocol.tls()?.by_host;
    match host.covering().find_map(|name| by_host.get(&name)?.certificate.as_ref()) {
        Some(certificate) => object_key(certificate.origin()),
        None => secret_missing_from_input(source, host),
    }
}

/// A Secret that is missing from the input and may hold the host's certificate.
///
/// An entry of `spec.tls` without hosts serves the hosts that its certificate names. Without the Secret, that may be
/// any host of the Ingress.
fn secret_missing_from_input(source: &Source<'_>, host: &HostPattern) -> Option<ObjectKey> {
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

/// Whether the listener already presents the right certificate for `host`.
///
/// That is so if the listener has the certificate in `secret`. It is also so if the listener has a certificate for
/// exactly this host, because such a certificate already takes precedence over the certificate of an Ingress.
fn presents_certificate(listener: &Listener, secret: &ObjectKey, host: &HostPattern) -> bool {
    let Some(tls) = listener.protocol.tls() else { return false };
    tls.certificates
        .iter()
        .any(|certificate| *certificate.origin() == origin(secret) || certificate.names().contains(host))
}

/// The `allowedRoutes` that admit the routes of `namespaces`. Null for the default, which admits only the namespace of
/// the ListenerSet.
fn allowed_routes(namespaces: &BTreeSet<&Arc<str>>, set_namespace: &str) -> Value {
    let names: Vec<&str> = namespaces.iter().map(|name| &***name).collect();
    if names == [set_namespace] {
        return Value::Null;
    }
    let name_is_listed = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": names});
    json!({"namespaces": {"from": "Selector", "selector": {"matchExpressions": [name_is_listed]}}})
}
