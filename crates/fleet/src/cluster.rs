//! The Kubernetes objects of a fleet of proxies, which [`objects`] generates in a fixed order.
//!
//! A fleet serves one Gateway, or all Gateways of a class that merges them. The objects reflect everything in an
//! EnvoyProxy's `provider.kubernetes`, and its patches are applied last.
//!
//! Read in this order: [`Fleet`] and [`FleetDefaults`] (the input), `pods` with `containers` and `arguments` (what
//! runs), `workload` (the Deployment or DaemonSet), `service`, `scaling`, `patch` (Kubernetes' strategic merge, and
//! RFC 7396).
//!
//! Nothing here talks to an API server.

mod arguments;
mod containers;
mod defaults;
mod dependencies;
mod manifest;
mod memory_limit;
mod metadata;
mod names;
mod network;
mod patch;
mod pods;
mod ports;
mod program;
mod scaling;
mod service;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use serde_json::Value;

pub use crate::deprecated::cluster::*;
pub use arguments::{DrainConfig, envoy_log_levels, native_log_level};
pub use defaults::{FleetDefaults, FleetDefaultsError};
pub use manifest::{Manifest, Resource, SettingsError};
pub use metadata::{CLASS_NAME, FLEET, GATEWAY_NAME, MANAGED_BY, fleet_label};
pub use names::{digest, hashed, label_value, service_names};
pub use ports::{Port, Transport};
pub use program::{
    ADMIN_SOCKET, BOOTSTRAP_FOLDER, CERTIFICATES, Envoy, METRICS_PORT_NAME, Native, Program, STATE_FOLDER,
};
pub use service::SOURCE_RANGES_ANNOTATION;

/// The proxies of a Gateway, or of a GatewayClass that merges its Gateways.
#[derive(Clone, Debug, PartialEq)]
pub struct Fleet {
    /// The Gateway or GatewayClass that owns the generated objects. They are garbage-collected with it.
    pub owner: ObjectKey,
    /// The owner's uid.
    pub uid: Arc<str>,
    /// The GatewayClass.
    pub class: Arc<str>,
    /// The namespace of the objects. For a Gateway it is its own, since owner references cannot cross namespaces.
    pub namespace: Arc<str>,
    /// `spec.infrastructure.labels`, which every object carries (GEP-1867).
    pub labels: BTreeMap<String, String>,
    /// `spec.infrastructure.annotations`, likewise.
    pub annotations: BTreeMap<String, String>,
    /// The addresses that the Gateway requests.
    pub addresses: Vec<IpAddr>,
    /// The listener ports, which are also the ports that the pods listen on.
    pub ports: BTreeSet<Port>,
    /// The merged settings of the EnvoyProxies that apply.
    pub settings: Option<Arc<EnvoyProxySpec>>,
}

/// What the controller provides to a fleet's pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodInputs {
    /// The proxy that they run.
    pub program: Program,
    /// The name of the Secret in the fleet's namespace with their mTLS credentials (`tls.crt`, `tls.key` and
    /// `ca.crt`), mounted at [`CERTIFICATES`].
    pub certificates: String,
    /// Whether to set no user or group IDs, because the platform assigns them, as OpenShift does.
    pub platform_uids: bool,
}

/// Generates a fleet's objects, with the names and labels that identify them, in creation order: the pods'
/// dependencies come first.
///
/// # Errors
/// The settings that cannot be applied, by field. The live objects should then be left unchanged.
pub fn objects(fleet: &Fleet, inputs: &PodInputs) -> Result<Vec<Manifest>, Vec<SettingsError>> {
    objects_with_defaults(fleet, inputs, &FleetDefaults::default())
}

/// Like [`objects`], with `defaults` for what the fleet's settings leave unset.
///
/// # Errors
/// As for [`objects`], or if the settings would leave source ranges without effect.
pub fn objects_with_defaults(
    fleet: &Fleet,
    inputs: &PodInputs,
    defaults: &FleetDefaults,
) -> Result<Vec<Manifest>, Vec<SettingsError>> {
    let fleet = &defaults.apply(fleet).map_err(|error| vec![error])?;
    let network = defaults.network.after_patch(fleet);
    let mut builder = manifest::ManifestBuilder::default();
    dependencies::add(fleet, inputs, &mut builder);
    service::add(fleet, &mut builder);
    workload::add(fleet, inputs, network, &mut builder);
    scaling::add(fleet, &mut builder);
    let mut manifests = builder.finish(fleet)?;
    memory_limit::fit_bootstrap(&inputs.program, &mut manifests);
    Ok(manifests)
}

impl Fleet {
    /// The default name of its objects, per GEP-1762, truncated if it is too long.
    #[must_use]
    pub fn name(&self) -> String {
        match self.is_merged() {
            true => names::merged(&self.class),
            false => service_names(&self.owner.name, &self.class).swap_remove(0),
        }
    }

    /// The pods' port for health and metrics: the first candidate that no listener uses. It is part of the pod
    /// template, so a listener change restarts the pods only if it takes this very port.
    #[must_use]
    pub fn metrics_port(&self) -> u16 {
        let used_ports: BTreeSet<u16> = self.ports.iter().map(|port| port.number).collect();
        (program::FIRST_METRICS_PORT..u16::MAX).find(|port| !used_ports.contains(port)).unwrap_or(u16::MAX)
    }

    /// The metadata, with labels and owner reference, for an object of this fleet.
    #[must_use]
    pub fn metadata(&self, name: &str) -> Value {
        metadata::metadata(self, name, None, None)
    }

    /// Whether it serves all Gateways of its class.
    #[must_use]
    pub fn is_merged(&self) -> bool {
        self.owner.kind == portcullis_api::Kind::GatewayClass
    }
}

/// A string map as JSON.
fn json_map(texts: &BTreeMap<Arc<str>, Arc<str>>) -> serde_json::Map<String, Value> {
    texts.iter().map(|(name, value)| (name.to_string(), (&**value).into())).collect()
}
