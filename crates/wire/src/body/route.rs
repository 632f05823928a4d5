//! The wire format of a route, as a controller sends it to native proxies. Its rules are separate resources.

use std::sync::Arc;

use portcullis_model::{
    Age, AuthorizationRules, EffectivePolicy, HostPattern, L4Route, Origin, Route, WeightedBackend,
};
use serde::{Deserialize, Serialize};

use super::Reference;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RouteBody {
    /// The listeners that the route is attached to. Those that do not exist are ignored.
    pub(crate) listeners: Vec<Reference>,
    pub(crate) origin: Origin,
    pub(crate) age: Age,
    pub(crate) hostnames: Vec<HostPattern>,
    pub(crate) carries: RouteTraffic,
    /// The traffic policy in effect on an L4 route. Other routes have it in their rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) effective_policy: Option<Arc<EffectivePolicy>>,
    /// The SecurityPolicy in effect on an L4 route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) security_policy: Option<Arc<EffectivePolicy>>,
    /// The backends of an L4 route that has authorization rules. `carries` then lists no backends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) authorized: Option<AuthorizedBackends>,
}

/// The backends of an L4 route, with the rules that guard them.
///
/// A proxy that is too old to know authorization rules ignores this field. If the backends were in another field, that
/// proxy would forward connections unchecked. As it is, it sees no backends, and closes every connection. The same
/// holds if such a proxy reads a newer proxy's cache file after a rollback.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AuthorizedBackends {
    pub(crate) rules: Arc<AuthorizationRules>,
    pub(crate) backends: Vec<WeightedBackend>,
}

/// The kind of traffic that a route handles.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RouteTraffic {
    /// HTTP requests. The rules are separate resources, and a proxy waits until at least this many have arrived. During
    /// an update the proxy may hold more rules than this, because a rule arrived early or is about to be removed. It then
    /// serves those too.
    Requests(usize),
    /// gRPC calls, with this many rules.
    Calls(usize),
    /// L4 connections or datagrams.
    Connections(Vec<WeightedBackend>),
}

impl RouteBody {
    pub(crate) fn from_route(route: &Route, is_grpc: bool, listeners: Vec<Reference>) -> RouteBody {
        let rules = route.rules.len();
        RouteBody {
            listeners,
            origin: route.origin.clone(),
            age: route.age,
            hostnames: route.hostnames.clone(),
            carries: if is_grpc { RouteTraffic::Calls(rules) } else { RouteTraffic::Requests(rules) },
            effective_policy: None,
            security_policy: None,
            authorized: None,
        }
    }

    pub(crate) fn from_l4_route(route: &L4Route, listeners: Vec<Reference>) -> RouteBody {
        let backends = route.backends.clone();
        let (unguarded_backends, authorized) = match route.authorization.clone() {
            None => (backends, None),
            Some(rules) => (Vec::new(), Some(AuthorizedBackends { rules, backends })),
        };
        RouteBody {
            listeners,
            origin: route.origin.clone(),
            age: route.age,
            hostnames: route.hostnames.clone(),
            carries: RouteTraffic::Connections(unguarded_backends),
            effective_policy: route.effective_policy.clone(),
            security_policy: route.security_policy.clone(),
            authorized,
        }
    }
}

#[cfg(test)]
mod tests {
    use portcullis_model::{AuthorizationRule, CelCondition, ClientNetworks, Target};
    use portcullis_testkit::model::origin;

    use super::*;
    use crate::cbor;
    use crate::unsupported::failure;

    /// What a proxy without authorization rules decodes of a route.
    #[derive(Deserialize)]
    struct OlderRouteBody {
        carries: RouteTraffic,
    }

    #[test]
    fn a_proxy_that_cannot_see_the_rules_of_an_l4_route_sees_no_backend() {
        let backend = WeightedBackend {
            origin: origin("Service", "db"),
            port: Some(80),
            weight: 1,
            target: Target::Fail(failure()),
            filters: Vec::new(),
            is_fallback: false,
            fallback_level: 0,
        };
        let rule = AuthorizationRule {
            client_networks: Some(ClientNetworks::from(vec!["192.0.2.0/24".parse().unwrap()])),
            cel: Some(CelCondition::new("source.port > 0").unwrap()),
            ..AuthorizationRule::default()
        };
        let rules = Arc::new(AuthorizationRules { rules: vec![rule], ..AuthorizationRules::default() });
        let route = L4Route {
            origin: origin("TCPRoute", "db"),
            age: Age::UNKNOWN,
            hostnames: vec![HostPattern::Any],
            backends: vec![backend.clone()],
            authorization: Some(Arc::clone(&rules)),
            security_policy: None,
            effective_policy: None,
        };
        let mut bytes = Vec::new();
        ciborium::into_writer(&RouteBody::from_l4_route(&route, Vec::new()), &mut bytes).unwrap();
        assert_eq!(
            cbor::read::<OlderRouteBody>(&bytes).unwrap().carries,
            RouteTraffic::Connections(Vec::new())
        );
        let authorized = cbor::read::<RouteBody>(&bytes).unwrap().authorized;
        assert_eq!(authorized, Some(AuthorizedBackends { rules, backends: vec![backend] }));
    }
}
