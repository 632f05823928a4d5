//! InferencePools as backends. A pool's *members* are the Pods that it selects. Its *endpoint picker* is a gRPC service that
//! the proxy asks which member should get each request.
//!
//! Source: `InferencePool.spec` field documentation.

use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_api::inference_pool::{EndpointPickerRef, PickerFailureMode, PoolProtocol};
use portcullis_api::pod::Pod;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    Alpn, ClusterKey, Endpoint, EndpointAddress, EndpointPicker, EndpointState, EndpointsKey, Hostname,
    InheritedTls, Origin, TlsOptions, Transport, Trust, UpstreamName, UpstreamProtocol, UpstreamTls,
};

use super::{UnresolvedBackend, missing, services};
use crate::base::causes::{
    BACKEND_ADDRESS_BLOCKED, BACKEND_NOT_FOUND, BACKEND_TLS_UNUSABLE, PICKER_NOT_VERIFIED, PICKER_UNRESOLVED,
    PICKER_WITHOUT_TLS, POOL_WITHOUT_PICKER,
};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::origin::origin;
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;
use crate::references::backend_tls::BackendTls;

/// The `variant` in the key of a picker's cluster if it uses TLS without verification. This keeps it apart from the
/// ordinary cluster of the same Service.
const UNVERIFIED_VARIANT: &str = "picker";
/// The `appProtocol` of a picker's port that turns TLS off.
const PLAINTEXT_APP_PROTOCOL: &str = "kubernetes.io/h2c";
/// The annotation of a pool that says whether its picker serves TLS, whatever the Service says.
const TLS_ANNOTATION: &str = "portcullis.dev/picker-tls";
/// The name of the picker's port in the Helm chart of llm-d, an inference server stack. That chart always gives the port
/// [`PLAINTEXT_APP_PROTOCOL`], even if the picker serves TLS. So a plaintext port of this name gets a warning.
const LLM_D_PORT_NAME: &str = "grpc-ext-proc";

/// The result of resolving a pool's `endpointPickerRef`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Picker {
    /// The pool names no picker.
    Absent,
    Usable {
        filter: EndpointPicker,
        /// Whether the picker is reached in plaintext, although it probably serves TLS.
        may_need_tls: bool,
    },
    Unresolved {
        message: Arc<str>,
        fail_open: bool,
    },
}

impl Picker {
    /// The filter that calls the picker, if it is usable.
    pub(super) fn filter(&self) -> Option<&EndpointPicker> {
        if let Picker::Usable { filter, .. } = self { Some(filter) } else { None }
    }

    /// The diagnostic that the pool gets about its picker, if any.
    pub(crate) fn finding(&self) -> Option<Finding> {
        let path = FieldPath::of("spec").field("endpointPickerRef");
        match self {
            Picker::Absent => Some(Finding::from_cause(&POOL_WITHOUT_PICKER, FieldPath::of("spec"))),
            Picker::Usable { may_need_tls: true, .. } => Some(Finding::from_cause(&PICKER_WITHOUT_TLS, path)),
            Picker::Usable { filter, .. } => {
                is_unverified(&filter.cluster).then(|| Finding::from_cause(&PICKER_NOT_VERIFIED, path))
            }
            Picker::Unresolved { message, .. } => {
                Some(Finding::new(&PICKER_UNRESOLVED, path, Arc::clone(message)))
            }
        }
    }
}

/// Query: the endpoint picker of a pool.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PickerOf {
    pub(crate) pool: ObjectKey,
}

impl Query for PickerOf {
    type Value = Picker;

    fn compute(&self, view: &View<'_>) -> Picker {
        let Some(pool) = view.inference_pool(&self.pool) else { return Picker::Absent };
        let Some(reference) = &pool.spec.endpoint_picker_ref else { return Picker::Absent };
        let fail_open = reference.failure_mode == PickerFailureMode::FailOpen;

        let annotation =
            pool.metadata.annotations.as_ref().and_then(|annotations| annotations.get(TLS_ANNOTATION));
        let serves_tls = match annotation.map(|value| value.trim().parse::<bool>()) {
            None => None,
            Some(Ok(serves_tls)) => Some(serves_tls),
            Some(Err(_)) => {
                let message = format!("{TLS_ANNOTATION} is neither true nor false").into();
                return Picker::Unresolved { message, fail_open };
            }
        };

        match picker_cluster(view, &self.pool.namespace, reference, serves_tls) {
            Ok(PickerCluster { cluster, may_need_tls }) => {
                let EndpointsKey { origin, port, .. } = cluster.endpoints.clone();
                let authority = format!("{}.{}:{port}", origin.name, origin.namespace).into();
                Picker::Usable {
                    filter: EndpointPicker { origin, cluster, authority, fail_open },
                    may_need_tls,
                }
            }
            Err(message) => Picker::Unresolved { message, fail_open },
        }
    }
}

struct PickerCluster {
    cluster: ClusterKey,
    /// Whether the picker is reached in plaintext, although it probably serves TLS.
    may_need_tls: bool,
}

/// The cluster of a picker's Service, or why there is none. `serves_tls` is the value of the pool's annotation.
///
/// Pickers serve TLS by default, with a self-signed certificate. So we use TLS without verification, unless a
/// BackendTLSPolicy says how to verify that certificate, or the annotation or the port's `appProtocol` asks for plaintext.
fn picker_cluster(
    view: &View<'_>,
    namespace: &Arc<str>,
    reference: &EndpointPickerRef,
    serves_tls: Option<bool>,
) -> Result<PickerCluster, Arc<str>> {
    let EndpointPickerRef { group, kind, name, port, failure_mode: _ } = reference;
    if Kind::of(group.as_str(), kind.as_str()) != Some(Kind::Service) {
        return Err(format!("{kind} {namespace}/{name} is not a Service of the core group").into());
    }

    let key = ObjectKey::new(Kind::Service, namespace, name.shared());
    let requested_port = port.as_ref().map(|port| port.number.get());
    let (number, service_port) =
        services::service_port(view, &key, requested_port, Transport::Tcp).map_err(|error| error.message)?;
    let is_plaintext = match serves_tls {
        Some(serves_tls) => !serves_tls,
        None => service_port.app_protocol.as_deref() == Some(PLAINTEXT_APP_PROTOCOL),
    };

    let port_name = service_port.name.as_deref().unwrap_or_default().into();
    let has_policy = match &*view.get(&BackendTls { backend: key.clone(), port: Some(port_name) }) {
        None => false,
        Some(Ok(_)) => true,
        Some(Err(why)) => return Err(Arc::clone(why)),
    };

    let endpoints = EndpointsKey { origin: origin(&key), port: number, transport: Transport::Tcp };
    let mut cluster = ClusterKey::new(endpoints, UpstreamProtocol::Http2);
    if !has_policy && !is_plaintext {
        cluster.variant = Some(UNVERIFIED_VARIANT.into());
    }
    let is_app_protocol_doubtful =
        serves_tls.is_none() && service_port.name.as_deref() == Some(LLM_D_PORT_NAME);
    Ok(PickerCluster { cluster, may_need_tls: is_app_protocol_doubtful && is_plaintext && !has_policy })
}

fn is_unverified(cluster: &ClusterKey) -> bool {
    cluster.variant.as_deref() == Some(UNVERIFIED_VARIANT)
}

/// The TLS settings for a picker's cluster that uses TLS without verification. `None` for all other clusters.
pub(super) fn unverified_tls(cluster: &ClusterKey) -> Option<Arc<UpstreamTls>> {
    if !is_unverified(cluster) {
        return None;
    }
    let origin @ Origin { name, namespace, .. } = &cluster.endpoints.origin;
    let server_name = Hostname::new(&format!("{name}.{namespace}.svc"));
    Some(Arc::new(UpstreamTls {
        origin: origin.clone(),
        // If the name is not valid, the empty map of names per endpoint means that no SNI is sent.
        server_name: server_name.map_or_else(|| UpstreamName::OfEndpoints([].into()), UpstreamName::Given),
        names: Vec::new(),
        trust: Trust::Unchecked,
        options: TlsOptions::default(),
        inherits: InheritedTls::default(),
        alpn: Some(vec![Alpn::H2]),
        identity: None,
    }))
}

/// The upstream protocol of a pool, or why it cannot be used.
pub(super) fn resolve(
    view: &View<'_>,
    key: &ObjectKey,
    route_protocol: RouteProtocol,
) -> Result<UpstreamProtocol, UnresolvedBackend> {
    let name = format!("InferencePool {}/{}", key.namespace, key.name);
    let Some(pool) = view.inference_pool(key) else {
        if view.is_served(Kind::InferencePool) {
            return Err(missing(view, key));
        }
        let message =
            format!("{name} cannot be read: its CRD is not installed, or the controller may not list it");
        return Err(UnresolvedBackend::new(&BACKEND_NOT_FOUND, message));
    };

    if let Some(Err(why)) = view.get(&BackendTls { backend: key.clone(), port: None }).as_ref() {
        return Err(UnresolvedBackend::unusable_tls(&BACKEND_TLS_UNUSABLE, why));
    }
    if let Picker::Unresolved { message, fail_open: false } = &*view.get(&PickerOf { pool: key.clone() }) {
        let message = format!("the endpoint picker of {name} cannot be used: {message}");
        return Err(UnresolvedBackend::new(&BACKEND_NOT_FOUND, message));
    }

    let is_http2 = pool.spec.app_protocol == PoolProtocol::H2c || route_protocol == RouteProtocol::Grpc;
    Ok(if is_http2 { UpstreamProtocol::Http2 } else { UpstreamProtocol::Http1 })
}

/// The endpoints of a pool: each target port of each member that is ready.
pub(crate) fn endpoints(view: &View<'_>, key: &ObjectKey) -> Vec<Endpoint> {
    let Some(pool) = view.inference_pool(key) else { return Vec::new() };
    let mut endpoints = Vec::new();
    for pod in view.selected_pods(&key.namespace, &pool.spec.selector) {
        let (Some(ip), Some(state)) = (pod.address, state(&pod)) else { continue };
        endpoints.extend(pool.spec.target_ports.iter().map(|port| Endpoint {
            state,
            ..Endpoint::ready(EndpointAddress::Socket(SocketAddr::new(ip, port.number.get())))
        }));
    }
    endpoints
}

/// The state that the Pod would have in an EndpointSlice. `None` if it is not ready.
fn state(pod: &Pod) -> Option<EndpointState> {
    if !pod.is_ready {
        return None;
    }
    Some(if pod.is_terminating { EndpointState::Draining } else { EndpointState::Ready })
}

/// Query: the findings about members at addresses where backends are not allowed. It is a query of its own so that other
/// changes of Pods do not cause the pool's status to be computed again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BlockedMembers {
    pub(crate) pool: ObjectKey,
}

impl Query for BlockedMembers {
    type Value = Vec<Finding>;

    fn compute(&self, view: &View<'_>) -> Vec<Finding> {
        let scope = &view.engine().upstreams;
        let Some(pool) = view.inference_pool(&self.pool) else { return Vec::new() };
        if scope.admits_every_address() {
            return Vec::new();
        }

        let mut findings = Vec::new();
        for pod in view.selected_pods(&self.pool.namespace, &pool.spec.selector) {
            if let Some(address) = pod.address
                && !scope.admits(address)
                && let Some(name) = &pod.metadata.name
            {
                let message = format!(
                    "backends are not allowed at {address}, the address of Pod {name}: it is a loopback or link-local address"
                );
                findings.push(Finding::new(
                    &BACKEND_ADDRESS_BLOCKED,
                    FieldPath::of("spec").field("selector"),
                    message,
                ));
            }
        }
        findings
    }
}
