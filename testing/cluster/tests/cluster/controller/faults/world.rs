//! The test's own model of the users' objects, and of what they make a proxy respond.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
};

use serde_json::{Value, json};

use crate::controller::site::SITE;

/// The Gateway with two pods.
pub(super) const WEB: &str = "web";
/// The Gateway in which mistakes are made, and its only route.
pub(super) const SIDE: &str = "side";
const SIDE_PORT: u16 = 81;

/// The routes that no edit touches.
pub(super) const OPEN: &str = "open";
pub(super) const GUARDED: &str = "guarded";
/// The route to [`Service::Moving`] that is always there.
const FOLLOWER: &str = "follower";
/// The routes that are edited, and exist at first.
pub(super) const OLD_ROUTES: [&str; 3] = ["old-1", "old-2", "old-3"];
/// The routes that are edited, and do not exist at first.
pub(super) const NEW_ROUTES: [&str; 4] = ["new-1", "new-2", "new-3", "new-4"];
/// The route that requires authentication. It and its policy come and go in any order.
pub(super) const REQUIRING: &str = "requiring";
/// The ports of the listeners that come and go. The first exists at first.
pub(super) const PORTS: [u16; 2] = [8080, 8081];

/// How many backends there are. All stay up, and each responds with its index.
pub(super) const BACKENDS: usize = 4;

/// The header with which a client passes every policy.
pub(super) const CREDENTIALS: &str = "Authorization: Basic dXNlcjpwYXNzd29yZA==\r\n";
const HTPASSWD: &str = "user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";

/// A Service that routes lead to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Service {
    /// Its endpoint is backend 0.
    Fixed,
    /// Its endpoint is one of the other backends.
    Moving,
}

impl Service {
    const fn name(self) -> &'static str {
        match self {
            Self::Fixed => "fixed",
            Self::Moving => "moving",
        }
    }
}

/// A change of one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    SetRoute(&'static str, Service),
    DeleteRoute(&'static str),
    /// A SecurityPolicy for the route of this name.
    AddPolicy(&'static str),
    DeletePolicy(&'static str),
    MoveEndpoint(usize),
    AddListener(u16),
    DeleteListener(u16),
    /// `protocol: http` on the only listener of [`SIDE`].
    MakeMistake,
    FixMistake,
}

/// Where a client sends its requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// One pod of [`WEB`]. Each has its own configuration, so each is judged alone.
    Pod(usize),
    /// The address of a Gateway.
    Address(&'static str),
}

impl Place {
    pub(super) const ALL: [Self; 4] = [Self::Pod(0), Self::Pod(1), Self::Address(WEB), Self::Address(SIDE)];

    /// The requests that are sent there.
    pub(super) fn targets(self) -> Vec<Target> {
        let target = |route, port| Target { place: self, route, port };
        match self {
            Self::Pod(_) => {
                let routes =
                    [OPEN, GUARDED, FOLLOWER, REQUIRING].into_iter().chain(OLD_ROUTES).chain(NEW_ROUTES);
                routes.map(|route| target(route, 80)).chain(PORTS.map(|port| target(GUARDED, port))).collect()
            }
            Self::Address(SIDE) => vec![target(SIDE, SIDE_PORT)],
            Self::Address(_) => vec![target(OPEN, 80), target(GUARDED, 80)],
        }
    }
}

/// A request that is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    pub(super) place: Place,
    pub(super) route: &'static str,
    pub(super) port: u16,
}

impl Target {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        Place::ALL.into_iter().flat_map(Place::targets)
    }
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{} at {:?}", self.route, self.port, self.place)
    }
}

/// What a client observes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// This backend responds to a client without credentials.
    Open(usize),
    /// A client without credentials gets 401, and one with them reaches this backend.
    Protected(usize),
    /// [`REQUIRING`] responds with 500.
    Blocked,
    NotFound,
    NoConnection,
    Failed(String),
}

impl Outcome {
    pub(super) const fn is_served(&self) -> bool {
        matches!(self, Self::Open(_) | Self::Protected(_))
    }
}

/// The objects that users have written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct World {
    /// The routes of [`WEB`].
    pub(super) routes: BTreeMap<&'static str, Service>,
    /// The routes, existing or not, that have a policy.
    pub(super) policies: BTreeSet<&'static str>,
    /// The backend of [`Service::Moving`].
    pub(super) endpoint: usize,
    /// The listeners of [`WEB`] besides port 80.
    pub(super) ports: BTreeSet<u16>,
    pub(super) has_mistake: bool,
}

impl Default for World {
    /// The objects with which every seed begins.
    fn default() -> Self {
        let fixed = [OPEN, GUARDED].into_iter().chain(OLD_ROUTES).map(|route| (route, Service::Fixed));
        Self {
            routes: fixed.chain([(FOLLOWER, Service::Moving)]).collect(),
            policies: [GUARDED, OLD_ROUTES[0]].into(),
            endpoint: 1,
            ports: [PORTS[0]].into(),
            has_mistake: false,
        }
    }
}

impl World {
    pub(super) fn edit(&mut self, edit: Edit) {
        match edit {
            Edit::SetRoute(route, service) => _ = self.routes.insert(route, service),
            Edit::DeleteRoute(route) => _ = self.routes.remove(route),
            Edit::AddPolicy(route) => _ = self.policies.insert(route),
            Edit::DeletePolicy(route) => _ = self.policies.remove(route),
            Edit::MoveEndpoint(backend) => self.endpoint = backend,
            Edit::AddListener(port) => _ = self.ports.insert(port),
            Edit::DeleteListener(port) => _ = self.ports.remove(&port),
            Edit::MakeMistake => self.has_mistake = true,
            Edit::FixMistake => self.has_mistake = false,
        }
    }

    /// The edit that moves the endpoint to the next backend.
    pub(super) const fn next_endpoint(&self) -> Edit {
        Edit::MoveEndpoint(self.endpoint % (BACKENDS - 1) + 1)
    }

    /// What a proxy with a current configuration responds.
    pub(super) fn expected(&self, target: Target) -> Outcome {
        if target.route == SIDE {
            return if self.has_mistake { Outcome::NoConnection } else { Outcome::Open(0) };
        }
        if target.port != 80 && !self.ports.contains(&target.port) {
            return Outcome::NoConnection;
        }
        let backend = match self.routes.get(target.route) {
            Some(Service::Fixed) => 0,
            Some(Service::Moving) => self.endpoint,
            None => return Outcome::NotFound,
        };
        if self.policies.contains(target.route) {
            Outcome::Protected(backend)
        } else if target.route == REQUIRING {
            Outcome::Blocked
        } else {
            Outcome::Open(backend)
        }
    }

    /// The objects, each after those that it depends on.
    pub(super) fn manifests(&self, class: &str, backends: &[SocketAddrV4]) -> Vec<Value> {
        let mut manifests =
            vec![object("v1", "Secret", "users", json!({"stringData": {".htpasswd": HTPASSWD}}))];
        manifests.extend(service(Service::Fixed, backends[0]));
        manifests.extend(service(Service::Moving, backends[self.endpoint]));

        let listeners = [&80].into_iter().chain(&self.ports).map(|&port| listener("HTTP", port));
        manifests.extend(gateway(WEB, class, 2, &listeners.collect::<Vec<_>>()));
        let protocol = if self.has_mistake { "http" } else { "HTTP" };
        manifests.extend(gateway(SIDE, class, 1, &[listener(protocol, SIDE_PORT)]));

        manifests.extend(self.policies.iter().copied().map(policy));
        manifests.extend(self.routes.iter().map(|(name, &service)| route(name, WEB, service)));
        manifests.push(route(SIDE, SIDE, Service::Fixed));
        manifests
    }
}

const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
const ENVOY_GATEWAY: &str = "gateway.envoyproxy.io/v1alpha1";

fn object(api_version: &str, kind: &str, name: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = json!(api_version);
    fields["kind"] = json!(kind);
    fields["metadata"] =
        json!({"namespace": SITE, "name": name, "annotations": {"example.com/team": "edge"}});
    fields
}

fn service(service: Service, endpoint: SocketAddrV4) -> [Value; 2] {
    let name = service.name();
    let endpoints = json!({
        "addressType": "IPv4", "endpoints": [{"addresses": [endpoint.ip()]}], "ports": [{"port": endpoint.port()}],
    });
    let mut slice = object("discovery.k8s.io/v1", "EndpointSlice", name, endpoints);
    slice["metadata"]["labels"] = json!({"kubernetes.io/service-name": name});
    [object("v1", "Service", name, json!({"spec": {"ports": [{"port": 80}]}})), slice]
}

fn listener(protocol: &str, port: u16) -> Value {
    json!({"name": format!("http-{port}"), "protocol": protocol, "port": port})
}

fn gateway(name: &str, class: &str, replicas: usize, listeners: &[Value]) -> [Value; 2] {
    let settings = json!({"spec": {
        "concurrency": 1,
        "shutdown": {"drainTimeout": "2s", "minDrainDuration": "1s"},
        "provider": {"type": "Kubernetes", "kubernetes": {"envoyDeployment": {"replicas": replicas}}},
    }});
    let parameters = json!({"group": "gateway.envoyproxy.io", "kind": "EnvoyProxy", "name": name});
    let gateway = json!({"spec": {
        "gatewayClassName": class, "infrastructure": {"parametersRef": parameters}, "listeners": listeners,
    }});
    [object(ENVOY_GATEWAY, "EnvoyProxy", name, settings), object(GATEWAY_API, "Gateway", name, gateway)]
}

fn policy(route: &str) -> Value {
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": route});
    let spec = json!({"targetRefs": [target], "basicAuth": {"users": {"name": "users"}}});
    object(ENVOY_GATEWAY, "SecurityPolicy", route, json!({"spec": spec}))
}

fn route(name: &str, gateway: &str, service: Service) -> Value {
    let spec = json!({
        "parentRefs": [{"name": gateway}],
        "hostnames": [format!("{name}.example")],
        "rules": [{"backendRefs": [{"name": service.name(), "port": 80}]}],
    });
    let mut route = object(GATEWAY_API, "HTTPRoute", name, json!({"spec": spec}));
    if name == REQUIRING {
        route["metadata"]["annotations"]["portcullis.dev/require"] = json!("authentication");
    }
    route
}
