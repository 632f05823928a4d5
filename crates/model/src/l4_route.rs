//! L4 routes, which forward connections and datagrams unchanged.

use std::cmp::Ordering;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use serde::Serialize;

use crate::{
    Age, AuthorizationAction, AuthorizationRules, ClusterKey, EffectivePolicy, HostPattern, Origin,
    WeightedBackend,
};

/// The transport protocol of a listener or an endpoint. TCP and UDP ports are independent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Transport {
    /// TCP.
    #[default]
    Tcp,
    /// UDP.
    Udp,
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Transport::Tcp => "tcp",
            Transport::Udp => "udp",
        })
    }
}

/// A TLSRoute, TCPRoute or UDPRoute as attached to one listener.
///
/// Among a listener's routes the most specific hostname wins, and for one hostname only the oldest route is used
/// (GEP-1901, GEP-2643, GEP-2645).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct L4Route {
    /// The route object.
    pub origin: Origin,
    /// When the route was created.
    pub age: Age,
    /// The route's own SNI hostnames, not their intersection with the listener's. `[Any]` for kinds without
    /// hostnames.
    pub hostnames: Vec<HostPattern>,
    /// The backends, in the order of `backendRefs` and without filters. If all weights are 0, connections are closed
    /// and datagrams dropped.
    pub backends: Vec<WeightedBackend>,
    /// Which clients may connect. The only conditions in these rules are networks. `None` allows every client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authorization: Option<Arc<AuthorizationRules>>,
    /// Which policies the settings of the route's clusters came from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effective_policy: Option<Arc<EffectivePolicy>>,
    /// Which policies the route's authorization came from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_policy: Option<Arc<EffectivePolicy>>,
}

/// The routes of an L4 listener, in no particular order.
pub type L4Routes = Vec<Arc<L4Route>>;

impl L4Route {
    /// The policies in effect on the route, one entry for each kind of policy.
    pub fn effective_policies(&self) -> impl Iterator<Item = &Arc<EffectivePolicy>> {
        self.security_policy.iter().chain(&self.effective_policy)
    }

    /// The clusters that the route forwards to, possibly with duplicates.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        self.backends.iter().filter_map(WeightedBackend::cluster)
    }

    /// Whether a client may connect. Without authorization rules, every client may.
    #[must_use]
    pub fn allows(&self, client: IpAddr) -> bool {
        let Some(rules) = &self.authorization else { return true };
        rules.action_for_client(client) == AuthorizationAction::Allow
    }

    /// Orders two routes that name the same hostname, so that the one that serves it comes first: the older route,
    /// then the first by `namespace/name`.
    #[must_use]
    pub fn seniority(&self, other: &L4Route) -> Ordering {
        let by_name = || self.origin.qualified_name().cmp(&other.origin.qualified_name());
        self.age.cmp(&other.age).then_with(by_name)
    }
}
