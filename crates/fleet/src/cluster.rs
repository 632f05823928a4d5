//! Generates the Kubernetes objects that run a fleet, such as its Deployment and its Service. The entry point is `generate`.
//!
//! A *fleet* is a set of proxy pods. It serves one Gateway, or all Gateways of a class that *merges* them (`mergeGateways`). Users
//! customize the objects in an EnvoyProxy's `provider.kubernetes`. The patches in there are applied after all other settings.
//!
//! Read in this order:
//!
//! - [`Fleet`] and [`FleetDefaults`]: the generator's input.
//! - `pods`, with `containers` and `arguments`: what runs.
//! - `workload`, `service` and `scaling`: the Deployment or DaemonSet, and the objects around it.
//! - `patch`: Kubernetes' strategic merge, and RFC 7396.
//! - `envoy_gateway`: settings that assume Envoy Gateway's objects.
//! - `references`: checks that the ports and other things that a patch refers to really exist.
//!
//! Nothing here talks to an API server.

mod arguments;
mod containers;
mod defaults;
mod dependencies;
mod envoy_gateway;
mod manifest;
mod memory_limit;
mod metadata;
mod names;
mod network;
mod patch;
mod pod_ports;
mod pods;
mod ports;
mod program;
mod references;
mod scaling;
mod service;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::provider::service::ServiceType;
use serde_json::Value;

pub use crate::deprecated::cluster::*;
pub use arguments::{DrainConfig, envoy_log_levels, native_log_level};
pub use defaults::{FleetDefaults, FleetDefaultsError};
pub use manifest::{Generated, Manifest, Resource, SettingsError};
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
    /// `spec.infrastructure.annotations`, which every object carries too.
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
    /// The proxy that the pods run.
    pub program: Program,
    /// The name of the Secret in the fleet's namespace with the pods' mTLS credentials (`tls.crt`, `tls.key` and
    /// `ca.crt`), mounted at [`CERTIFICATES`].
    pub certificates: String,
    /// Whether to set no user or group IDs, because the platform assigns them, as OpenShift does.
    pub platform_uids: bool,
}

/// Generates a fleet's objects, in the order in which they should be created: what the pods depend on comes first.
///
/// `defaults` are for what the fleet's settings leave unset. If some settings cannot be applied, the result has errors in place of the
/// objects. The caller should then leave the live objects unchanged.
#[must_use]
pub fn generate(fleet: &Fleet, inputs: &PodInputs, defaults: &FleetDefaults) -> Generated {
    // `check_node_addresses` below is only for an EnvoyProxy that itself asks for a NodePort Service, as one written for Envoy Gateway
    // may. It does not apply if the type comes from `defaults`, so the type is read before those are filled in.
    let configured_service_type =
        fleet.kubernetes().and_then(|settings| settings.service.as_ref()?.service_type.as_ref());
    let asks_for_node_ports = configured_service_type == Some(&ServiceType::NodePort);

    let fleet = &match defaults.apply(fleet) {
        Ok(fleet) => fleet,
        Err(error) => {
            return Generated { manifests: Err(vec![error]), warnings: Vec::new(), notes: Vec::new() };
        }
    };

    // Each object is patched as it is added.
    let network = defaults.network.after_patch(fleet);
    let mut builder = manifest::ManifestBuilder::default();
    dependencies::add(fleet, inputs, &mut builder);
    service::add(fleet, &mut builder);
    workload::add(fleet, inputs, network, defaults.min_ready_seconds, &mut builder);
    scaling::add(fleet, &mut builder);

    // The user's patches may have been written for Envoy Gateway's pods. Adapt the patched pods and Service to ours, and then check that the
    // two still fit together.
    let proxy = inputs.program.container();
    let (workload_resource, _) = fleet.workload();
    let finished_spec =
        builder.edit(workload_resource, |workload, builder| finish_pod(fleet, proxy, workload, builder));
    let pod_spec = finished_spec.flatten().unwrap_or_default();
    let pod = pod_ports::PodPorts::new(fleet, proxy, &pod_spec);
    references::check_pod(&pod, &pod_spec, &mut builder);
    builder.edit(Resource::Service, |service, builder| {
        envoy_gateway::adapt_service(&pod, service, builder);
        references::check_service(&pod, service, builder);
        if asks_for_node_ports {
            references::check_node_addresses(&pod, &pod_spec, service, builder);
        }
    });

    let mut generated = builder.finish(fleet);
    if let Ok(manifests) = &mut generated.manifests {
        memory_limit::fit_bootstrap(&inputs.program, manifests);
    }
    generated
}

/// Corrects the probes of the container named `proxy` in the patched workload. Returns the pods' spec, unless a patch
/// has removed it.
fn finish_pod(
    fleet: &Fleet,
    proxy: &str,
    workload: &mut Value,
    builder: &mut manifest::ManifestBuilder,
) -> Option<Value> {
    let spec = workload.pointer_mut("/spec/template/spec")?;
    for container in pod_ports::entries_mut(spec, "/containers") {
        if pod_ports::text(container, "/name") == proxy {
            containers::keep_patched_probe_handlers(container);
            envoy_gateway::adapt_probes(fleet, container, builder);
        }
    }
    Some(spec.clone())
}

impl Fleet {
    /// The default name of the fleet's objects, per GEP-1762, truncated if it is too long.
    #[must_use]
    pub fn name(&self) -> String {
        if self.is_merged() {
            return names::merged(&self.class);
        }
        // The first candidate is the preferred one.
        service_names(&self.owner.name, &self.class).swap_remove(0)
    }

    /// The pods' port for health checks and metrics: the first port from `FIRST_METRICS_PORT` that no listener uses.
    ///
    /// This port is in the pod template, and the listeners' ports are not. So a new listener restarts the pods only if it takes this very port.
    #[must_use]
    pub fn metrics_port(&self) -> u16 {
        let used_ports: BTreeSet<u16> = self.ports.iter().map(|port| port.number).collect();
        (program::FIRST_METRICS_PORT..u16::MAX).find(|port| !used_ports.contains(port)).unwrap_or(u16::MAX)
    }

    /// The metadata, with labels and owner reference, for an object of this fleet.
    #[must_use]
    pub fn metadata(&self, name: &str) -> Value {
        let (extra_labels, extra_annotations) = (None, None);
        metadata::metadata(self, name, extra_labels, extra_annotations)
    }

    /// Whether a listener has this port, with either transport.
    fn listens_on(&self, number: u16) -> bool {
        self.ports.iter().any(|port| port.number == number)
    }

    /// Whether the fleet serves all Gateways of its class.
    #[must_use]
    pub fn is_merged(&self) -> bool {
        self.owner.kind == portcullis_api::Kind::GatewayClass
    }
}

/// A string map as JSON.
fn json_map(texts: &BTreeMap<Arc<str>, Arc<str>>) -> serde_json::Map<String, Value> {
    texts.iter().map(|(name, value)| (name.to_string(), (&**value).into())).collect()
}
