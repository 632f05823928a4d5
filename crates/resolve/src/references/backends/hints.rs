//! Topology hints, which say for which zones and nodes an endpoint should be preferred. They are taken from the
//! EndpointSlice, or else inferred as Kubernetes would have written them.

use std::sync::Arc;

use portcullis_api::k8s_openapi::api::core::v1::Service;
use portcullis_api::k8s_openapi::api::discovery::v1::{Endpoint, EndpointHints};
use portcullis_model::Hints;

/// The annotations that make Kubernetes assign hints by load (KEP-2433). In that mode it leaves hints out on purpose when
/// they would overload a zone, so we must not infer any.
const TOPOLOGY_MODE_ANNOTATIONS: [&str; 2] =
    ["service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints"];

/// A Service's traffic distribution preference.
///
/// Source: `Service.spec.trafficDistribution` field documentation, KEP-4444, KEP-3015.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Distribution {
    /// No preference, or an unknown one.
    Any,
    /// Prefer endpoints in the same zone.
    SameZone,
    /// Prefer endpoints on the same node, then those in the same zone.
    SameNode,
}

impl Distribution {
    pub(super) fn for_service(service: &Service) -> Distribution {
        if let Some(annotations) = &service.metadata.annotations
            && TOPOLOGY_MODE_ANNOTATIONS.iter().any(|name| annotations.contains_key(*name))
        {
            return Distribution::Any;
        }
        match service.spec.as_ref().and_then(|spec| spec.traffic_distribution.as_deref()) {
            Some("PreferClose" | "PreferSameZone") => Distribution::SameZone,
            Some("PreferSameNode") => Distribution::SameNode,
            _ => Distribution::Any,
        }
    }

    /// The hints of an endpoint. If the slice has none, as in files and hand-written slices, they default to the
    /// endpoint's own zone and node, as Kubernetes would set them.
    pub(super) fn hints(self, endpoint: &Endpoint) -> Hints {
        if let Some(explicit) = endpoint.hints.as_ref().map(convert_hints)
            && explicit != Hints::default()
        {
            return explicit;
        }

        let zone = endpoint.zone.as_ref();
        match self {
            Distribution::Any => Hints { zones: Vec::new(), nodes: Vec::new() },
            Distribution::SameZone => Hints { zones: hint_list(zone), nodes: Vec::new() },
            Distribution::SameNode => {
                Hints { zones: hint_list(zone), nodes: hint_list(endpoint.node_name.as_ref()) }
            }
        }
    }
}

fn convert_hints(hints: &EndpointHints) -> Hints {
    Hints {
        zones: hints.for_zones.iter().flatten().map(|zone| zone.name.as_str().into()).collect(),
        nodes: hints.for_nodes.iter().flatten().map(|node| node.name.as_str().into()).collect(),
    }
}

/// A list with the one name, or an empty list.
fn hint_list(name: Option<&String>) -> Vec<Arc<str>> {
    name.map(|name| name.as_str().into()).into_iter().collect()
}
