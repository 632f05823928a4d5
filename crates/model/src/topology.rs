//! Topology-aware routing: a proxy's locality, and the endpoints that it prefers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Endpoint, EndpointState, Endpoints};

/// Where a proxy runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Locality {
    /// The zone, as in a node's label `topology.kubernetes.io/zone`. `None` if it is not known.
    pub zone: Option<Arc<str>>,
    /// The name of the node. `None` if it is not known.
    pub node: Option<Arc<str>>,
}

/// An endpoint's topology hints. They express a preference, not a restriction.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Hints {
    /// The zones whose proxies should use the endpoint. Empty if there is no such hint.
    pub zones: Vec<Arc<str>>,
    /// The nodes whose proxies should use the endpoint. Empty if there is no such hint.
    pub nodes: Vec<Arc<str>>,
}

/// Which of a backend's endpoints a proxy uses.
///
/// Source: `EndpointConditions` and `EndpointHints` field documentation, KEP-1669, KEP-2433, KEP-3015. kube-proxy does
/// the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The ready endpoints that are hinted for the proxy's node. This requires node hints on all ready endpoints.
    SameNode,
    /// The ready endpoints that are hinted for the proxy's zone. This requires zone hints on all ready endpoints.
    SameZone,
    /// All ready endpoints.
    Ready,
    /// The endpoints that are terminating but still serving, because none is ready.
    Draining,
}

impl Selection {
    /// The selection for a proxy in this locality.
    ///
    /// Node hints are used only if every ready endpoint has them. Otherwise a few endpoints could get all traffic, just
    /// because the others have no hints. They are also used only if some endpoint is hinted for this node, because the
    /// proxy would otherwise have no endpoint. The same goes for zone hints.
    #[must_use]
    pub fn of(endpoints: &Endpoints, locality: &Locality) -> Selection {
        if ready_endpoints(endpoints).next().is_none() {
            return Selection::Draining;
        }

        let all_have_node_hints = ready_endpoints(endpoints).all(|endpoint| !endpoint.hints.nodes.is_empty());
        if all_have_node_hints && Selection::SameNode.includes_any(endpoints, locality) {
            return Selection::SameNode;
        }

        let all_have_zone_hints = ready_endpoints(endpoints).all(|endpoint| !endpoint.hints.zones.is_empty());
        if all_have_zone_hints && Selection::SameZone.includes_any(endpoints, locality) {
            return Selection::SameZone;
        }
        Selection::Ready
    }

    /// Whether a proxy in this locality uses an endpoint.
    #[must_use]
    pub fn includes(self, endpoint: &Endpoint, locality: &Locality) -> bool {
        let is_ready = endpoint.state == EndpointState::Ready;
        let hints = &endpoint.hints;
        match self {
            Selection::Draining => endpoint.state == EndpointState::Draining,
            Selection::Ready => is_ready,
            Selection::SameNode => {
                is_ready && locality.node.as_ref().is_some_and(|node| hints.nodes.contains(node))
            }
            Selection::SameZone => {
                is_ready && locality.zone.as_ref().is_some_and(|zone| hints.zones.contains(zone))
            }
        }
    }

    fn includes_any(self, endpoints: &Endpoints, locality: &Locality) -> bool {
        endpoints.endpoints.iter().any(|endpoint| self.includes(endpoint, locality))
    }
}

fn ready_endpoints(endpoints: &Endpoints) -> impl Iterator<Item = &Endpoint> {
    endpoints.endpoints.iter().filter(|endpoint| endpoint.state == EndpointState::Ready)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::{EndpointAddress, EndpointsKey, Origin, Transport};

    /// Builds endpoints from `(is ready, hinted zones, hinted nodes)`.
    fn endpoints(given: Vec<(bool, Vec<u8>, Vec<u8>)>) -> Endpoints {
        let origin = Origin { kind: "Service".into(), namespace: "default".into(), name: "web".into() };
        let names = |names: Vec<u8>| names.into_iter().map(|name| name.to_string().into()).collect();
        let endpoint = |(number, (ready, zones, nodes)): (u16, (bool, Vec<u8>, Vec<u8>))| Endpoint {
            state: if ready { EndpointState::Ready } else { EndpointState::Draining },
            hints: Hints { zones: names(zones), nodes: names(nodes) },
            ..Endpoint::ready(EndpointAddress::Socket(([10, 0, 0, 1], number).into()))
        };
        Endpoints {
            key: EndpointsKey { origin, port: 80, transport: Transport::Tcp },
            endpoints: (1..).zip(given).map(endpoint).collect(),
        }
    }

    /// A reference implementation. It selects the ready endpoints for the node, if all have node hints; else those
    /// for the zone, if all have zone hints; else all ready ones; else the draining ones. Empty sets are skipped.
    fn oracle(endpoints: &Endpoints, locality: &Locality) -> BTreeSet<EndpointAddress> {
        let with = |predicate: &dyn Fn(&Endpoint) -> bool| -> BTreeSet<EndpointAddress> {
            let found = endpoints.endpoints.iter().filter(|endpoint| predicate(endpoint));
            found.map(|endpoint| endpoint.address.clone()).collect()
        };
        let ready = |endpoint: &Endpoint| endpoint.state == EndpointState::Ready;
        let all = with(&ready);
        let hinted_nodes = with(&|endpoint| ready(endpoint) && !endpoint.hints.nodes.is_empty());
        let hinted_zones = with(&|endpoint| ready(endpoint) && !endpoint.hints.zones.is_empty());
        let node = with(&|endpoint| {
            ready(endpoint) && endpoint.hints.nodes.iter().any(|n| Some(n) == locality.node.as_ref())
        });
        let zone = with(&|endpoint| {
            ready(endpoint) && endpoint.hints.zones.iter().any(|z| Some(z) == locality.zone.as_ref())
        });
        let mut order = Vec::new();
        if hinted_nodes == all {
            order.push(node);
        }
        if hinted_zones == all {
            order.push(zone);
        }
        order.push(all);
        order.push(with(&|endpoint| endpoint.state == EndpointState::Draining));
        order.into_iter().find(|set| !set.is_empty()).unwrap_or_default()
    }

    fn hints() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![1 => Just(Vec::new()), 5 => prop::collection::vec(0..3u8, 1..3)]
    }

    proptest! {
        /// The selection equals the oracle's in any locality.
        #[test]
        fn selection_agrees_with_the_oracle(
            given in prop::collection::vec((prop::bool::weighted(0.7), hints(), hints()), 0..6),
            zone in prop::option::of(0..3u8),
            node in prop::option::of(0..3u8),
        ) {
            let name = |number: u8| number.to_string().into();
            let locality = Locality { zone: zone.map(name), node: node.map(name) };
            let endpoints = endpoints(given);
            let selection = Selection::of(&endpoints, &locality);
            let selected = endpoints.endpoints.iter().filter(|endpoint| selection.includes(endpoint, &locality));
            let selected: BTreeSet<EndpointAddress> = selected.map(|endpoint| endpoint.address.clone()).collect();
            prop_assert_eq!(selected, oracle(&endpoints, &locality));
        }
    }
}
