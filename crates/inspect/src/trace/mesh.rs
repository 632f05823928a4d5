//! Traces a call from a pod to a Service through the service mesh: whether the mesh intercepts the call, and which
//! routes serve it.
//!
//! Routes can attach to a port of a Service, which is then called a *frontend*. Routes in the Service's own namespace
//! are *producer* routes, and apply to all clients. Routes in a client's namespace are *consumer* routes, and replace
//! the producer routes for that namespace (GAMMA).
//!
//! A frontend has one listener for its producer routes, and one for each namespace with consumer routes. Once the
//! listener is chosen, the call is traced like any other request, through a *model* (proxy configuration) that has only
//! that listener.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use portcullis_api::k8s_openapi::api::core::v1::Service;
use portcullis_api::service::cluster_ips;
use portcullis_api::{FieldPath, Kind, Object as StoredObject, ObjectKey};
use portcullis_files::SourceMap;
use portcullis_model::{BindAddress, Listener, ListenerProtocol, Model, Port, Reason, Transport};
use portcullis_resolve::{MESH_LABEL, is_enrolled, mesh_fleet};
use portcullis_store::Store;
use serde::Serialize;

use super::explanation::{Explanation, Object, Outcome, Rejection};
use super::{ConnectionQuery, Detail, Explainer, RequestQuery, l4};

/// How the mesh handles a call.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MeshView {
    /// The namespace of the pod that calls.
    pub client: String,
    /// The Service that the host names.
    pub service: Object,
    /// The Service's port.
    pub port: u16,
    /// The routes that serve the call; absent if it is not intercepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<RouteGroup>,
    /// The producer routes that the client's consumer routes replace.
    pub shadowed: Vec<Object>,
}

/// Which set of routes serves a call. The routes within a set are merged, and the sets never are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RouteGroup {
    /// The routes in the Service's namespace.
    Producer,
    /// The routes in the client's namespace.
    Consumer,
}

impl MeshView {
    /// The lines that describe the call in text output.
    pub fn lines(&self) -> Vec<String> {
        let group = match self.group {
            None => "",
            Some(RouteGroup::Producer) => ", by the producer routes",
            Some(RouteGroup::Consumer) => ", by the consumer routes of that namespace",
        };
        let first =
            format!("to port {} of {} from namespace {}{group}", self.port, self.service, self.client);
        let shadowed = self.shadowed.iter().map(|route| format!("not {route}: consumer routes replace it"));
        [first].into_iter().chain(shadowed).collect()
    }
}

/// A configuration as its pods see it.
#[derive(Clone, Copy)]
pub(crate) struct Mesh<'a> {
    pub(crate) store: &'a Store,
    pub(crate) sources: &'a SourceMap,
    pub(crate) model: &'a Model,
}

/// A call to a Service that exists.
struct Call<'a> {
    view: MeshView,
    /// The listener that serves the call, or the reason why the call is not intercepted.
    listener: Result<&'a Listener, String>,
}

impl<'a> Mesh<'a> {
    /// What happens to a request from a pod in the namespace `client`.
    pub(crate) fn request(self, client: &str, query: &RequestQuery, detail: Detail) -> Explanation {
        let mut explanation = Explanation::new(query);
        let Call { view, listener } = match self.call(client, &query.server, query.port, Transport::Tcp) {
            Ok(call) => call,
            Err(rejection) => {
                let is_grpc = false;
                explanation.reject(rejection, is_grpc);
                return explanation;
            }
        };

        match listener {
            Err(reason) => {
                explanation.outcome = Outcome::Bypass;
                explanation.message = Some(reason);
            }
            Ok(Listener { protocol: ListenerProtocol::Tcp(_), .. }) => {
                let message =
                    format!("the port is routed as TCP: explain tcp://{}:{}", query.server, query.port);
                let is_grpc = false;
                explanation.reject(Rejection::closed(Reason::NoListener, message), is_grpc);
            }
            Ok(listener) => {
                explanation =
                    Explainer::new(&model_of(self.model, listener)).explain_with_detail(query, detail);
            }
        }

        // A call through the mesh passes no Gateway, and the address is only that of the temporary model.
        Explanation { mesh: Some(view), address: None, gateway: None, ..explanation }
    }

    /// What happens to a connection or datagram from a pod in the namespace `client`.
    pub(crate) fn connection(self, client: &str, query: &ConnectionQuery) -> l4::Explanation {
        let mut explanation = l4::Explanation::new(query);
        match self.call(client, &query.host, query.port, query.transport()) {
            Err(rejection) => explanation.reject(&rejection),
            Ok(Call { view, listener: Err(reason) }) => explanation.set_mesh(view, Some(reason)),
            Ok(Call { view, listener: Ok(listener) }) => {
                explanation = l4::explain(&model_of(self.model, listener), &query.without_tls());
                explanation.set_mesh(view, None);
            }
        }
        explanation
    }

    /// Looks up the Service port that a pod in the namespace `client` calls, and decides which listener serves the call.
    ///
    /// The call is rejected if there is no such Service or port.
    fn call(self, client: &str, host: &str, port: u16, transport: Transport) -> Result<Call<'a>, Rejection> {
        let no_listener = |message| Rejection::closed(Reason::NoListener, message);
        let (key, service) = self.service(client, host).ok_or_else(|| {
            no_listener(format!("from namespace {client}, {host} is not the name or cluster IP of a Service"))
        })?;
        let declared_ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
        if !declared_ports.iter().any(|declared| declared.port == i32::from(port)) {
            return Err(no_listener(format!("{key} has no port {port}")));
        }

        let service = Object {
            kind: key.kind.to_string(),
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
        };
        let (serving, replaced) = match self.frontend(&service, port) {
            Some(frontend) => listeners_for(frontend, client),
            None => (None, None),
        };
        let listener = self.intercept(client, transport, serving);

        let mut view =
            MeshView { client: client.to_owned(), service, port, group: None, shadowed: Vec::new() };
        if let Ok(listener) = listener {
            view.group = Some(match listener.consumer_namespace {
                None => RouteGroup::Producer,
                Some(_) => RouteGroup::Consumer,
            });
            view.shadowed = replaced.map_or_default(routes);
        }
        Ok(Call { view, listener })
    }

    /// Returns the listener that intercepts a call, or the reason why none does. `serving` is the listener that the port
    /// has for the namespace `client`, if any.
    fn intercept(
        self,
        client: &str,
        transport: Transport,
        serving: Option<&'a Listener>,
    ) -> Result<&'a Listener, String> {
        if transport == Transport::Udp {
            return Err("the mesh does not intercept UDP".to_owned());
        }
        if !self.is_enrolled(client) {
            return Err(format!("namespace {client} lacks the label {MESH_LABEL}=enabled"));
        }

        match serving {
            Some(listener) => Ok(listener),
            None if !self.model.fleets.contains_key(&mesh_fleet()) => Err("the mesh is off".to_owned()),
            None => Err(format!("the port has no route for namespace {client}")),
        }
    }

    /// Finds the Service that `host` names for a pod in the namespace `client`.
    ///
    /// The host is a cluster IP, or a name that the pod's DNS search path resolves: `NAME`, `NAME.NAMESPACE`, or
    /// `NAME.NAMESPACE.svc` with any cluster domain.
    fn service(self, client: &str, host: &str) -> Option<(ObjectKey, &'a Service)> {
        let as_service = |object: &'a StoredObject| match object {
            StoredObject::Service(service) => Some((object.key(), &**service)),
            _ => None,
        };
        if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
            let has_ip = |(_, service): &(ObjectKey, &Service)| {
                cluster_ips(service).any(|cluster_ip| cluster_ip == ip)
            };
            return self.store.list(Kind::Service).filter_map(as_service).find(has_ip);
        }

        let key = match host.split('.').collect::<Vec<_>>()[..] {
            [name] => ObjectKey::new(Kind::Service, client, name),
            [name, namespace] | [name, namespace, "svc", ..] => {
                ObjectKey::new(Kind::Service, namespace, name)
            }
            _ => return None,
        };
        as_service(self.store.get(&key)?)
    }

    /// The mesh's frontend for a port of a Service, if the model has one.
    fn frontend(self, service: &Object, port: u16) -> Option<&'a Port> {
        let is_wanted = |listener: &Arc<Listener>| {
            listener.port == port && Object::from_origin(&listener.id.owner) == *service
        };
        let mut frontends = self.model.fleets.get(&mesh_fleet())?.values();
        frontends.find(|frontend| frontend.listeners.iter().any(is_wanted)).map(|frontend| &**frontend)
    }

    /// Whether the mesh intercepts the calls of pods in the namespace `name`.
    ///
    /// That needs a label on the Namespace. But files need not define their Namespaces, so a namespace that the files
    /// do not define counts as enrolled.
    pub(crate) fn is_enrolled(self, name: &str) -> bool {
        let key = ObjectKey::new(Kind::Namespace, "", name);
        if let Some(StoredObject::Namespace(namespace)) = self.store.get(&key)
            && is_enrolled(namespace)
        {
            return true;
        }

        // In a cluster, no object has a position in a file. So check that some Service has one, to be sure that we are
        // reading files.
        let is_in_file = |key: &ObjectKey| self.sources.locate(key, &FieldPath::ROOT).is_some();
        !is_in_file(&key) && self.store.list(Kind::Service).any(|service| is_in_file(&service.key()))
    }
}

/// Returns two listeners of a frontend, for the namespace `client`:
/// - the one that serves it: that of its consumer routes, or else that of the producer routes;
/// - that of the producer routes, if the consumer routes replace it.
pub(crate) fn listeners_for<'m>(
    frontend: &'m Port,
    client: &str,
) -> (Option<&'m Listener>, Option<&'m Listener>) {
    let serving = frontend.mesh_listener(client);
    let is_consumer = serving.is_some_and(|listener| listener.consumer_namespace.is_some());
    let replaced = if is_consumer { frontend.producer_listener() } else { None };
    (serving.map(Arc::as_ref), replaced.map(Arc::as_ref))
}

/// A model that has only this listener of a frontend, so that an ordinary trace reaches it: the listener is bound to
/// every address, and no longer limited to a consumer's namespace. The model's other ports and fleets are removed.
pub(crate) fn model_of(model: &Model, listener: &Listener) -> Model {
    let address = BindAddress::tcp(Ipv6Addr::UNSPECIFIED.into(), listener.port);
    let listeners =
        [Arc::new(Listener { consumer_namespace: None, ..listener.clone() })].into_iter().collect();
    Model { ports: [(address, Arc::new(Port { listeners }))].into(), fleets: Arc::default(), ..model.clone() }
}

/// The route objects of every kind that a listener has.
fn routes(listener: &Listener) -> Vec<Object> {
    let http_origins = listener.routes.iter().chain(&listener.grpc_routes).map(|route| &route.origin);
    let l4_origins = listener.protocol.l4_routes().iter().map(|route| &route.origin);
    http_origins.chain(l4_origins).map(Object::from_origin).collect()
}
