//! What a fleet of proxies is in a cluster: [`objects`] says it as Kubernetes objects, in a fixed order.
//!
//! A fleet serves one Gateway, or all Gateways of a class that merges them. Everything that an EnvoyProxy's
//! `provider.kubernetes` says about it is in these objects; its patches come last.
//!
//! Read in this order: [`Fleet`] (what is asked for), `pods` with `containers` and `arguments` (what runs), `workload`
//! (how many), `service` (how it is reached), `scaling`, `patch` (Kubernetes' strategic merge, and RFC 7396).
//!
//! Nothing here asks a cluster.

mod arguments;
mod containers;
mod manifest;
mod metadata;
mod names;
mod patch;
mod pods;
mod ports;
mod program;
mod scaling;
mod service;
mod supplies;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use serde_json::Value;

pub use arguments::{Ending, levels, native_level};
pub use manifest::{Manifest, Problem, Resource};
pub use metadata::{CLASS_NAME, FLEET, GATEWAY_NAME, MANAGED_BY};
pub use names::{digest, hashed, label_value, service_names};
pub use ports::{Port, Transport};
pub use program::{ADMIN_SOCKET, BOOTSTRAP_FOLDER, CERTIFICATES, Envoy, Native, Program, STATE_FOLDER};

/// The proxies of a Gateway, or of a GatewayClass that merges its Gateways.
#[derive(Clone, Debug, PartialEq)]
pub struct Fleet {
    /// Whose proxies they are: a Gateway or a GatewayClass. What is made goes with it.
    pub owner: ObjectKey,
    /// The owner's uid.
    pub uid: Arc<str>,
    /// The GatewayClass.
    pub class: Arc<str>,
    /// Where everything is made: the Gateway's own namespace, as owners and owned must share one.
    pub namespace: Arc<str>,
    /// `spec.infrastructure.labels`, which every object carries (GEP-1867).
    pub labels: BTreeMap<String, String>,
    /// `spec.infrastructure.annotations`, likewise.
    pub annotations: BTreeMap<String, String>,
    /// Addresses that the Gateway asks for.
    pub addresses: Vec<IpAddr>,
    /// The ports of its listeners, on which its pods listen as well.
    pub ports: BTreeSet<Port>,
    /// What the EnvoyProxies that govern it come to.
    pub settings: Option<Arc<EnvoyProxySpec>>,
}

/// What the pods of a fleet are given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Supply {
    /// What they run.
    pub program: Program,
    /// The Secret in the fleet's namespace with what they show the controller: `tls.crt`, `tls.key` and `ca.crt`, mounted
    /// at [`CERTIFICATES`].
    pub certificates: String,
}

/// The objects of a fleet, each with the names that it must have to be found again, and in the order in which they
/// are to be made: what pods need comes before them.
///
/// # Errors
/// What of the settings cannot be put into effect, by field. Nothing shall be changed then.
pub fn objects(fleet: &Fleet, supply: &Supply) -> Result<Vec<Manifest>, Vec<Problem>> {
    let mut making = manifest::Making::default();
    supplies::make(fleet, supply, &mut making);
    service::make(fleet, &mut making);
    workload::make(fleet, supply, &mut making);
    scaling::make(fleet, &mut making);
    making.finish(fleet)
}

impl Fleet {
    /// The name that its objects have unless the settings name them: that of GEP-1762, cut where it is too long.
    #[must_use]
    pub fn name(&self) -> String {
        match self.is_merged() {
            true => names::merged(&self.class),
            false => service_names(&self.owner.name, &self.class).swap_remove(0),
        }
    }

    /// The port at which its pods tell of their health and metrics: one that no listener has. It is in the pods, so
    /// that listeners that come and go restart none unless one takes this very port.
    #[must_use]
    pub fn observed_port(&self) -> u16 {
        let taken: BTreeSet<u16> = self.ports.iter().map(|port| port.number).collect();
        (program::FIRST_OBSERVED_PORT..u16::MAX).find(|port| !taken.contains(port)).unwrap_or(u16::MAX)
    }

    /// Labels and owner of what belongs to it.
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

/// A map of texts as JSON.
fn map(texts: &BTreeMap<Arc<str>, Arc<str>>) -> serde_json::Map<String, Value> {
    texts.iter().map(|(name, value)| (name.to_string(), (&**value).into())).collect()
}
