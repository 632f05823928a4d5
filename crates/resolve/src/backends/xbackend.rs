//! XBackends: an external hostname, or pods by their labels.
//!
//! Pods are not watched. An `EndpointSelector` takes its addresses from the EndpointSlices of a Service in its
//! namespace that has the same selector, which may be headless and needs no ports.
//!
//! Source: `XBackend.spec` field documentation, GEP-4894.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::xbackend::{EndpointSelector, XBackendProtocol, XBackendSpec};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Endpoint, EndpointAddress, SessionPersistence, UpstreamProtocol};

use super::endpoints::{HasFqdnSlice, endpoints_at_port};
use super::services::{cannot_check_l4_names, is_external_name};
use super::{RouteProtocol, UnresolvedBackend, missing, protocols};
use crate::backend_tls::{BackendTls, XBackendTlsOf};
use crate::causes::{
    BACKEND_ADDRESS_BLOCKED, BACKEND_TLS_UNUSABLE, UNSUPPORTED_BACKEND_PROTOCOL, XBACKEND_INVALID,
    XBACKEND_NO_SERVICE,
};
use crate::finding::{Conditions, Finding, condition, messages};
use crate::memo::Query;
use crate::outcome::{Outcome, Status};
use crate::policies::xbackend_status;
use crate::sessions;
use crate::view::View;

/// Query: the settings of an XBackend other than TLS. `None` if it does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct XBackendOf {
    key: ObjectKey,
}

#[derive(Debug, PartialEq)]
struct ResolvedXBackend {
    /// Its settings, or why it cannot be used.
    settings: Result<XBackendSettings, Finding>,
    notes: Vec<Finding>,
}

#[derive(Debug, PartialEq)]
struct XBackendSettings {
    source: EndpointSource,
    session: Option<Arc<SessionPersistence>>,
}

#[derive(Debug, PartialEq)]
enum EndpointSource {
    Name(EndpointAddress),
    /// The addresses in a Service's EndpointSlices, at this port.
    Service(ObjectKey, u16),
}

impl Query for XBackendOf {
    type Value = Option<ResolvedXBackend>;

    fn compute(&self, view: &View<'_>) -> Option<ResolvedXBackend> {
        let backend = view.xbackend(&self.key)?;
        let mut notes = Vec::new();
        let settings = endpoint_source(view, &self.key, &backend.spec).and_then(|source| {
            let path = FieldPath::of("spec").field("sessionPersistence");
            let session = backend.spec.session_persistence.as_ref();
            let session =
                session.map(|session| sessions::resolve(view, session, &self.key, &path, &mut notes));
            Ok(XBackendSettings { source, session: session.transpose()?.map(Arc::new) })
        });
        Some(ResolvedXBackend { settings, notes })
    }
}

fn endpoint_source(view: &View<'_>, key: &ObjectKey, spec: &XBackendSpec) -> Result<EndpointSource, Finding> {
    let path = |fields| FieldPath::of("spec").fields(fields);
    let port = spec
        .port
        .number
        .ok_or_else(|| Finding::new(&XBACKEND_INVALID, path("port"), "the port has no number"))?;
    if let Some(selector) = &spec.endpoint_selector {
        let service = service_with_selector(view, &key.namespace, selector).ok_or_else(|| {
            let message =
                format!("no Service in {} has the same selector, so the pods are unknown", key.namespace);
            Finding::new(&XBACKEND_NO_SERVICE, path("endpointSelector"), message)
        });
        return Ok(EndpointSource::Service(service?, port.get()));
    }
    let hostname = spec.external_hostname.as_ref().map_or("", |external| external.hostname.as_str());
    let address =
        EndpointAddress::from_dns_name(hostname, port.get()).filter(|_| hostname.parse::<IpAddr>().is_err());
    address.map(EndpointSource::Name).ok_or_else(|| {
        Finding::new(
            &XBACKEND_INVALID,
            path("externalHostname.hostname"),
            format!("{hostname:?} is not a DNS name"),
        )
    })
}

fn service_with_selector(
    view: &View<'_>,
    namespace: &Arc<str>,
    selector: &EndpointSelector,
) -> Option<ObjectKey> {
    let labels =
        selector.match_labels.iter().map(|(key, value)| (key.to_string(), value.as_str().to_owned()));
    view.get(&ServicesBySelector { namespace: Arc::clone(namespace) })
        .get(&labels.collect::<Labels>())
        .cloned()
}

type Labels = BTreeMap<String, String>;

/// Query: for each selector among a namespace's Services, the first Service by name that has it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ServicesBySelector {
    namespace: Arc<str>,
}

impl Query for ServicesBySelector {
    type Value = BTreeMap<Labels, ObjectKey>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let mut keys = view.in_namespace(Kind::Service, &self.namespace);
        keys.sort();
        let mut by_selector = BTreeMap::new();
        for key in keys {
            let service = view.service(&key).filter(|service| !is_external_name(service));
            if let Some(selector) = service.and_then(|service| service.spec.as_ref()?.selector.clone()) {
                by_selector.entry(selector).or_insert(key);
            }
        }
        by_selector
    }
}

/// The upstream protocol and the session persistence of an XBackend, or why it cannot be used.
pub(super) fn resolve(
    view: &View<'_>,
    key: &ObjectKey,
    route_protocol: RouteProtocol,
) -> Result<(UpstreamProtocol, Option<Arc<SessionPersistence>>), UnresolvedBackend> {
    let name = format!("XBackend {}/{}", key.namespace, key.name);
    let resolved = view.get(&XBackendOf { key: key.clone() });
    let (Some(backend), Some(resolved)) = (view.xbackend(key), resolved.as_ref()) else {
        return Err(missing(view, key));
    };
    let settings = (resolved.settings.as_ref())
        .map_err(|error| UnresolvedBackend::new(error.cause, format!("{name}: {}", error.message)))?;
    if !route_protocol.is_http() && cannot_check_l4_names(view) && has_names(view, &settings.source) {
        let message = format!("{name} has DNS names, whose addresses the engine cannot check for this route");
        return Err(UnresolvedBackend::new(&BACKEND_ADDRESS_BLOCKED, message));
    }
    if route_protocol.allows_backend_tls() {
        match view.get(&BackendTls { backend: key.clone(), port: None }).as_ref() {
            Some(Err(why)) => return Err(UnresolvedBackend::unusable_tls(&BACKEND_TLS_UNUSABLE, why)),
            None if backend.spec.protocol == Some(XBackendProtocol::Wss) => {
                let message = format!("{name} has protocol WSS, which needs spec.tls");
                return Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_PROTOCOL, message));
            }
            _ => {}
        }
    }
    let protocol =
        protocols::for_xbackend(backend.spec.protocol.as_ref(), route_protocol).map_err(|protocol| {
            let message = format!("{name} has protocol {protocol}, which this route cannot use");
            UnresolvedBackend::new(&UNSUPPORTED_BACKEND_PROTOCOL, message)
        });
    Ok((protocol?, settings.session.clone()))
}

fn has_names(view: &View<'_>, source: &EndpointSource) -> bool {
    match source {
        EndpointSource::Name(_) => true,
        EndpointSource::Service(service, _) => *view.get(&HasFqdnSlice { service: service.clone() }),
    }
}

pub(super) fn endpoints(view: &View<'_>, key: &ObjectKey) -> Vec<Endpoint> {
    let resolved = view.get(&XBackendOf { key: key.clone() });
    let settings = resolved.as_ref().as_ref().and_then(|resolved| resolved.settings.as_ref().ok());
    match settings.map(|settings| &settings.source) {
        None => Vec::new(),
        Some(EndpointSource::Name(address)) => vec![Endpoint::ready(address.clone())],
        Some(EndpointSource::Service(service, port)) => endpoints_at_port(view, service, *port),
    }
}

/// The status of an XBackend, with an entry for each managed Gateway that uses it.
pub(crate) fn xbackend_outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let resolved = view.get(&XBackendOf { key: key.clone() });
    let (Some(backend), Some(resolved)) = (view.xbackend(key), resolved.as_ref()) else {
        return Outcome::default();
    };
    let tls = view.get(&XBackendTlsOf { backend: key.clone() });
    let errors: Vec<&Finding> = resolved.settings.as_ref().err().into_iter().chain(&tls.errors).collect();
    let mut conditions = Conditions::for_generation(backend.metadata.generation.unwrap_or(1));
    match errors.is_empty() {
        true => conditions.set_true(condition::ACCEPTED, "Accepted", "the backend is accepted"),
        false => conditions.set_false(condition::ACCEPTED, "Invalid", messages(errors.iter().copied())),
    }
    let all_resolved = "all references are resolved";
    conditions.set_true_unless(condition::RESOLVED_REFS, "ResolvedRefs", all_resolved, &tls.unresolved);
    let findings: Vec<Finding> =
        errors.into_iter().chain(&tls.unresolved).chain(&resolved.notes).cloned().collect();
    Outcome::new(key, Some(Status::Policy(xbackend_status(view, key, &conditions.finish()))), &findings)
}
