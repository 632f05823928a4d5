//! *Reports*: the facts that statuses and configuration depend on, but that are in no Kubernetes object's spec. An
//! example is whether a port could be bound. With them, statuses reflect what is actually served.
//!
//! Most come from an *engine* (the native proxy or Envoy) or from a *source* of objects (a cluster or files). A *fleet*
//! is the set of proxy pods that serve one Gateway, or the merged Gateways of a class. *Admission* is the validation of
//! an object against its schema.

use crate::{AcmeKey, AcmeState, DownloadKey, DownloadOutcome, HttpChallenge};
use portcullis_api::admission::salvage::salvage_targets;
use portcullis_api::envoy_proxy::EnvoyProxy;
use portcullis_api::kind::GATEWAY_API;
use portcullis_api::{Diagnostic, Kind, ObjectKey};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// A fact reported by an engine, the address allocator or a source.
#[derive(Clone, Debug, PartialEq)]
pub enum Report {
    /// The result of binding an address and port.
    Bind(BindPoint, BindOutcome),
    /// The result of binding an address and port on all known proxies of a fleet. Each fleet's pods have their own
    /// network, so the result is per fleet. The key is that of the fleet's Gateway, or of the GatewayClass that merges
    /// its Gateways.
    FleetBind(ObjectKey, BindPoint, BindOutcome),
    /// Why no proxy can serve a fleet's Gateways yet, so that they are pending. If the key is a [`listener_key`], only
    /// that listener is pending.
    FleetAwaits(ObjectKey, Arc<str>),
    /// The addresses of a fleet's own Services. Without this report they are not known yet, and its Gateways use
    /// the default addresses.
    FleetAddresses(ObjectKey, Arc<[PublishedAddress]>),
    /// The IP families of a fleet's Service, each as its wildcard address (`0.0.0.0` or `::`). Without this report, the
    /// fleet has no Service.
    FleetWildcards(ObjectKey, Arc<[IpAddr]>),
    /// The errors that a load balancer reports for a fleet's Service, in one line.
    LoadBalancerError(ObjectKey, Arc<str>),
    /// Why a fleet's Kubernetes objects cannot be brought up to date. If the key is a `rollout_key`, the report says
    /// instead why the fleet's pods are not updated to match those objects.
    FleetUpdateError(ObjectKey, Arc<str>),
    /// An engine rejected the configuration generated from an object, with these distinct messages. It keeps
    /// serving the previous configuration.
    EngineRefused(ObjectKey, Arc<[Arc<str>]>),
    /// An EnvoyPatchPolicy is left out because it names a resource that does not exist. The message says which.
    PatchResourceMissing(ObjectKey, Arc<str>),
    /// The addresses for Gateways that have none of their own (`--bind`), in order of preference.
    DefaultAddresses(Arc<[IpAddr]>),
    /// The addresses allocated to a Gateway.
    Allotted(ObjectKey, Arc<[IpAddr]>),
    /// Addresses that a Gateway's spec names but cannot use, because they are allocated to another Gateway.
    Taken(ObjectKey, Arc<[IpAddr]>),
    /// The cluster IPs of a Gateway's own Services. Without this report they are not known yet.
    InCluster(ObjectKey, Arc<[IpAddr]>),
    /// The external addresses of Gateways on the default addresses, when a Service in front of this machine
    /// forwards their traffic (`--publish-service`). Without this report, the bound addresses are published.
    Published(Arc<[PublishedAddress]>),
    /// The result of a download. Without this report, the first attempt has not ended.
    Download(DownloadKey, DownloadOutcome),
    /// The kinds that the cluster's API server does not serve, so no such object can exist. Files may hold every
    /// kind.
    Unserved(Arc<[Kind]>),
    /// The bundle version of each Gateway API CRD in a cluster, or `None` for a CRD without one. Empty if listing
    /// CRDs is forbidden. Never reported for files, which have no CRDs.
    BundleVersions(Arc<BTreeMap<Kind, Option<Arc<str>>>>),
    /// All controllers' entries in a policy's `status.ancestors`. The list has a maximum length, and a policy has
    /// no effect for an ancestor that does not fit. Without this report there are none.
    Ancestors(ObjectKey, Arc<[AncestorEntry]>),
    /// Admission rejected an object from a file, or one that a cluster stored under an older or less strict CRD.
    /// The store then has no object with this key, except for the last good version of a policy from files.
    Refused(ObjectKey, Arc<AdmissionError>),
    /// The last usable version of a GatewayClass's EnvoyProxy.
    LastGoodParameters(ObjectKey, Arc<EnvoyProxy>),
    /// The key for the cookies of OIDC sessions, or why there is none. It is reported once a policy needs it.
    OidcKey(Result<OidcKey, Arc<str>>),
    /// The state of an automatic certificate.
    Acme(AcmeKey, AcmeState),
    /// All pending HTTP-01 challenges. Without this report there are none.
    HttpChallenges(Arc<[HttpChallenge]>),
    /// The only namespaces whose objects are read, so nothing is known about the others. Without this report, all are.
    WatchedNamespaces(Arc<BTreeSet<Arc<str>>>),
}

/// A made-up key for reports about one listener of a Gateway or ListenerSet. It contains a `/`, so it cannot collide
/// with the key of a real object.
#[must_use]
pub fn listener_key(owner: &ObjectKey, listener: &str) -> ObjectKey {
    ObjectKey::new(owner.kind, &owner.namespace, format!("{}/{listener}", owner.name))
}

/// A made-up key for reports about the rollout of a fleet's pods. It contains `//`, so it cannot collide with the key of
/// a real object or with a `listener_key`.
#[doc(hidden)]
#[must_use]
pub fn rollout_key(fleet: &ObjectKey) -> ObjectKey {
    ObjectKey::new(fleet.kind, &fleet.namespace, format!("{}//rollout", fleet.name))
}

/// The random key that all replicas share, and from which each policy's own key is derived. Debug output omits it.
#[derive(Clone, PartialEq, Eq)]
pub struct OidcKey(pub [u8; 32]);

impl std::fmt::Debug for OidcKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OidcKey").finish_non_exhaustive()
    }
}

/// Why admission rejected an object.
#[derive(Clone, Debug, PartialEq)]
pub struct AdmissionError {
    /// Admission's diagnostics, of which at least one is an error.
    pub diagnostics: Vec<Diagnostic>,
    /// The object as written, without its status. The rejection is reported in the status for the object's class or
    /// parents, as far as those can be read from here.
    pub written: Value,
}

impl AdmissionError {
    /// The readable targets of a rejected policy, each with its section name. `key` is the policy's own key.
    ///
    /// Source: `LocalPolicyTargetReferenceWithSectionName` field documentation.
    pub fn targets(&self, key: &ObjectKey) -> Vec<(ObjectKey, Option<Arc<str>>)> {
        salvage_targets(key, &self.written)
    }
}

/// The subject of a [`Report`]. A later report with the same key replaces it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ReportKey {
    /// Binding an address and port.
    Bind(BindPoint),
    /// Binding an address and port on a fleet's proxies.
    FleetBind(ObjectKey, BindPoint),
    /// Why a fleet is pending.
    FleetAwaits(ObjectKey),
    /// The addresses of a fleet.
    FleetAddresses(ObjectKey),
    /// The IP families of a fleet's Service.
    FleetWildcards(ObjectKey),
    /// The errors of a fleet's load balancer.
    LoadBalancerError(ObjectKey),
    /// The error of a fleet's update.
    FleetUpdateError(ObjectKey),
    /// An engine's rejection of an object's configuration.
    EngineRefused(ObjectKey),
    /// The missing resource of an EnvoyPatchPolicy.
    PatchResourceMissing(ObjectKey),
    /// The default addresses.
    DefaultAddresses,
    /// The addresses allocated to a Gateway.
    Allotted(ObjectKey),
    /// The addresses that a Gateway names but another one holds.
    Taken(ObjectKey),
    /// The cluster IPs of a Gateway's own Services.
    InCluster(ObjectKey),
    /// The published addresses.
    Published,
    /// A download.
    Download(DownloadKey),
    /// The kinds that are not served.
    Unserved,
    /// The bundle versions of CRDs.
    BundleVersions,
    /// The ancestor entries in a policy's status.
    Ancestors(ObjectKey),
    /// An object's admission error.
    Refused(ObjectKey),
    /// The last good parameters of a GatewayClass.
    LastGoodParameters(ObjectKey),
    /// The key for OIDC cookies.
    OidcKey,
    /// An automatic certificate.
    Acme(AcmeKey),
    /// The pending HTTP-01 challenges.
    HttpChallenges,
    /// The namespaces that are read.
    WatchedNamespaces,
}

/// An entry of `status.ancestors`: one controller's status of a policy for one ancestor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AncestorEntry {
    /// The `controllerName` that owns the entry.
    pub controller: Arc<str>,
    /// The ancestor, or `None` if its kind is unknown or it has no name.
    pub ancestor: Option<ObjectKey>,
}

impl AncestorEntry {
    /// Parses the entries of a policy's status, as far as they are readable. `namespace` is the policy's own.
    ///
    /// Source: `PolicyAncestorStatus` field documentation.
    pub fn read(status: &Value, namespace: &Arc<str>) -> Arc<[Self]> {
        let entries = status.get("ancestors").and_then(Value::as_array);
        entries.into_iter().flatten().map(|entry| Self::read_entry(entry, namespace)).collect()
    }

    fn read_entry(entry: &Value, policy_namespace: &str) -> Self {
        let text = |field: &str| entry.pointer(field).and_then(Value::as_str);
        let group = text("/ancestorRef/group").unwrap_or(GATEWAY_API);
        let kind = Kind::of(group, text("/ancestorRef/kind").unwrap_or("Gateway"));
        let namespace = text("/ancestorRef/namespace").unwrap_or(policy_namespace);
        let ancestor = match (kind, text("/ancestorRef/name")) {
            (Some(kind), Some(name)) => Some(ObjectKey::new(kind, namespace, name)),
            _ => None,
        };
        Self { controller: text("/controllerName").unwrap_or_default().into(), ancestor }
    }
}

/// An address at which clients reach us.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PublishedAddress {
    /// An IP address.
    Ip(IpAddr),
    /// A hostname, for a load balancer without a fixed address.
    Hostname(Arc<str>),
}

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Transport {
    /// TCP.
    Tcp,
    /// UDP, including QUIC.
    Udp,
}

/// A listener's address and port, before any `--port-offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BindPoint {
    /// The transport.
    pub transport: Transport,
    /// The address and port.
    pub address: SocketAddr,
}

/// The result of a bind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BindOutcome {
    /// The socket is accepting connections.
    Bound,
    /// The bind failed and is retried with backoff.
    Failed {
        /// The category of the error.
        failure: BindFailure,
        /// One line with cause and remedy, for conditions and logs.
        message: Arc<str>,
    },
}

/// Why a bind failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum BindFailure {
    /// Another process uses the port (EADDRINUSE).
    InUse,
    /// Permission was denied (EACCES, EPERM).
    NotPermitted,
    /// The address does not belong to this host (EADDRNOTAVAIL).
    NotLocal,
    /// The engine rejected the listener's configuration.
    Refused,
    /// Any other error, such as running out of file descriptors.
    Other,
}

impl Report {
    /// The report's key.
    pub fn key(&self) -> ReportKey {
        match self {
            Self::Bind(point, _) => ReportKey::Bind(*point),
            Self::FleetBind(fleet, point, _) => ReportKey::FleetBind(fleet.clone(), *point),
            Self::FleetAwaits(fleet, _) => ReportKey::FleetAwaits(fleet.clone()),
            Self::FleetAddresses(fleet, _) => ReportKey::FleetAddresses(fleet.clone()),
            Self::FleetWildcards(fleet, _) => ReportKey::FleetWildcards(fleet.clone()),
            Self::LoadBalancerError(fleet, _) => ReportKey::LoadBalancerError(fleet.clone()),
            Self::FleetUpdateError(fleet, _) => ReportKey::FleetUpdateError(fleet.clone()),
            Self::EngineRefused(object, _) => ReportKey::EngineRefused(object.clone()),
            Self::PatchResourceMissing(policy, _) => ReportKey::PatchResourceMissing(policy.clone()),
            Self::DefaultAddresses(_) => ReportKey::DefaultAddresses,
            Self::Allotted(gateway, _) => ReportKey::Allotted(gateway.clone()),
            Self::Taken(gateway, _) => ReportKey::Taken(gateway.clone()),
            Self::InCluster(gateway, _) => ReportKey::InCluster(gateway.clone()),
            Self::OidcKey(_) => ReportKey::OidcKey,
            Self::Acme(key, _) => ReportKey::Acme(Arc::clone(key)),
            Self::HttpChallenges(_) => ReportKey::HttpChallenges,
            Self::WatchedNamespaces(_) => ReportKey::WatchedNamespaces,
            Self::Published(_) => ReportKey::Published,
            Self::Download(key, _) => ReportKey::Download(Arc::clone(key)),
            Self::Unserved(_) => ReportKey::Unserved,
            Self::BundleVersions(_) => ReportKey::BundleVersions,
            Self::Ancestors(policy, _) => ReportKey::Ancestors(policy.clone()),
            Self::Refused(object, _) => ReportKey::Refused(object.clone()),
            Self::LastGoodParameters(class, _) => ReportKey::LastGoodParameters(class.clone()),
        }
    }
}
