//! XBackends, whose endpoints are either an external hostname, or the pods with certain labels (`EndpointSelector`).
//!
//! We do not watch pods for this. Instead we take their addresses from the EndpointSlices of a Service in the same
//! namespace. That is an existing Service with the same selector, or else a headless one that the controller creates.
//!
//! Source: `XBackend.spec` field documentation, GEP-4894.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::xbackend::{EndpointSelector, XBackend, XBackendProtocol};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Endpoint, EndpointAddress, SessionPersistence, UpstreamProtocol};
use portcullis_store::CONTROLLER_ANNOTATION;

use super::service_endpoints::{HasFqdnSlice, endpoints_at_port};
use super::services::{is_external_name, names_may_reach_blocked_addresses};
use super::{UnresolvedBackend, missing, protocols};
use crate::base::causes::{
    BACKEND_ADDRESS_BLOCKED, BACKEND_TLS_UNUSABLE, UNSUPPORTED_BACKEND_PROTOCOL, XBACKEND_INVALID,
    XBACKEND_NO_SERVICE,
};
use crate::base::engine::{Placement, Source};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;
use crate::references::backend_tls::BackendTls;
use crate::references::sessions;

/// Query: the settings of an XBackend other than TLS. `None` if it does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct XBackendOf {
    pub(crate) key: ObjectKey,
}

#[derive(Debug, PartialEq)]
pub(crate) struct ResolvedXBackend {
    /// The XBackend's settings, or why it cannot be used.
    settings: Result<XBackendSettings, Finding>,
    pub(crate) notes: Vec<Finding>,
}

#[derive(Debug, PartialEq)]
struct XBackendSettings {
    source: EndpointSource,
    session: Option<Arc<SessionPersistence>>,
}

/// Where an XBackend's endpoints come from.
#[derive(Debug, PartialEq)]
enum EndpointSource {
    /// An external DNS name, with the port.
    Name(EndpointAddress),
    /// The addresses in a Service's EndpointSlices, at this port.
    Service(ObjectKey, u16),
    /// There are no endpoints until the controller has created a Service.
    PendingService,
}

impl ResolvedXBackend {
    pub(crate) fn error(&self) -> Option<&Finding> {
        self.settings.as_ref().err()
    }

    /// The Service whose EndpointSlices list the XBackend's pods, if there is one.
    pub(super) fn service(&self) -> Option<&ObjectKey> {
        match &self.settings.as_ref().ok()?.source {
            EndpointSource::Service(service, _) => Some(service),
            EndpointSource::Name(_) | EndpointSource::PendingService => None,
        }
    }

    /// Whether the XBackend waits for the controller to create its Service.
    pub(crate) fn is_pending(&self) -> bool {
        self.settings.as_ref().is_ok_and(|settings| settings.source == EndpointSource::PendingService)
    }
}

impl Query for XBackendOf {
    type Value = Option<ResolvedXBackend>;

    fn compute(&self, view: &View<'_>) -> Option<ResolvedXBackend> {
        let backend = view.xbackend(&self.key)?;
        let mut notes = Vec::new();
        let settings = read_settings(view, &self.key, &backend, &mut notes);
        Some(ResolvedXBackend { settings, notes })
    }
}

/// The settings of an XBackend, or its first error. Warnings are added to `notes`.
fn read_settings(
    view: &View<'_>,
    key: &ObjectKey,
    backend: &XBackend,
    notes: &mut Vec<Finding>,
) -> Result<XBackendSettings, Finding> {
    let source = endpoint_source(view, key, backend)?;
    let mut session = None;
    if let Some(persistence) = &backend.spec.session_persistence {
        let path = FieldPath::of("spec").field("sessionPersistence");
        session = Some(Arc::new(sessions::resolve(view, persistence, key, &path, notes)?));
    }
    Ok(XBackendSettings { source, session })
}

/// Resolves an XBackend's `endpointSelector`, or else its `externalHostname`.
fn endpoint_source(view: &View<'_>, key: &ObjectKey, backend: &XBackend) -> Result<EndpointSource, Finding> {
    let spec = &backend.spec;
    let path = |fields| FieldPath::of("spec").fields(fields);
    let Some(port) = spec.port.number else {
        return Err(Finding::new(&XBACKEND_INVALID, path("port"), "the port has no number"));
    };

    if let Some(selector) = &spec.endpoint_selector {
        let services = view.get(&NamespaceServices { namespace: Arc::clone(&key.namespace) });
        let engine = view.engine();
        // In a cluster, the controller will create the Service. Files that are being checked for use in a cluster are
        // resolved for `Placement::Fleets`, and are treated the same.
        let has_controller = engine.source != Source::Files || engine.placement == Placement::Fleets;
        return match services.find(selector, backend.metadata.uid.as_deref()) {
            Some(service) => Ok(EndpointSource::Service(service.clone(), port.get())),
            None if has_controller => Ok(EndpointSource::PendingService),
            None => {
                let message =
                    format!("no Service in {} has the same selector, so the pods are unknown", key.namespace);
                Err(Finding::new(&XBACKEND_NO_SERVICE, path("endpointSelector"), message))
            }
        };
    }

    let hostname = spec.external_hostname.as_ref().map_or("", |external| external.hostname.as_str());
    let is_ip_address = hostname.parse::<IpAddr>().is_ok();
    if !is_ip_address && let Some(address) = EndpointAddress::from_dns_name(hostname, port.get()) {
        return Ok(EndpointSource::Name(address));
    }
    let message = format!("{hostname:?} is not a DNS name");
    Err(Finding::new(&XBACKEND_INVALID, path("externalHostname.hostname"), message))
}

type Labels = BTreeMap<String, String>;

/// Query: the Services of a namespace from which XBackends can take their endpoints.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NamespaceServices {
    namespace: Arc<str>,
}

#[derive(Debug, Default, PartialEq)]
struct ServiceIndex {
    /// For each selector, the first Service by name that has it. Services that were created for an XBackend are left out.
    by_selector: BTreeMap<Labels, ObjectKey>,
    /// The Services that we created, by the uid of their XBackend.
    by_owner: BTreeMap<String, ObjectKey>,
}

impl ServiceIndex {
    /// The Service with the same selector as an XBackend, or else the Service that we created for the XBackend with this `uid`.
    ///
    /// Our own Service is used even if its selector differs. After an edit of the XBackend, it takes a moment to update the
    /// Service, and requests should not fail meanwhile.
    fn find(&self, selector: &EndpointSelector, uid: Option<&str>) -> Option<&ObjectKey> {
        let labels: Labels = selector
            .match_labels
            .iter()
            .map(|(key, value)| (key.to_string(), value.as_str().to_owned()))
            .collect();
        self.by_selector.get(&labels).or_else(|| self.by_owner.get(uid?))
    }
}

impl Query for NamespaceServices {
    type Value = ServiceIndex;

    fn compute(&self, view: &View<'_>) -> ServiceIndex {
        let mut keys = view.in_namespace(Kind::Service, &self.namespace);
        keys.sort();

        let mut index = ServiceIndex::default();
        for key in keys {
            let Some(service) = view.service(&key).filter(|service| !is_external_name(service)) else {
                continue;
            };

            let metadata = &service.metadata;
            let owners = metadata.owner_references.as_deref().unwrap_or_default();
            let owning_xbackend = owners.iter().find(|owner| owner.kind == Kind::XBackend.as_str());
            let controller = metadata.annotations.as_ref().and_then(|all| all.get(CONTROLLER_ANNOTATION));
            if let Some(owner) = owning_xbackend
                && let Some(controller) = controller
            {
                // A Service that another installation created for an XBackend is not used at all.
                if view.engine().owns(controller) {
                    index.by_owner.entry(owner.uid.clone()).or_insert(key);
                }
            } else if let Some(selector) = service.spec.as_ref().and_then(|spec| spec.selector.clone()) {
                index.by_selector.entry(selector).or_insert(key);
            }
        }
        index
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
    let settings = match &resolved.settings {
        Ok(settings) => settings,
        Err(error) => return Err(UnresolvedBackend::new(error.cause, format!("{name}: {}", error.message))),
    };

    if !route_protocol.is_http()
        && names_may_reach_blocked_addresses(view)
        && has_dns_names(view, &settings.source)
    {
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

    match protocols::for_xbackend(backend.spec.protocol.as_ref(), route_protocol) {
        Ok(protocol) => Ok((protocol, settings.session.clone())),
        Err(protocol) => {
            let message = format!("{name} has protocol {protocol}, which this route cannot use");
            Err(UnresolvedBackend::new(&UNSUPPORTED_BACKEND_PROTOCOL, message))
        }
    }
}

/// Whether any endpoint is a DNS name.
fn has_dns_names(view: &View<'_>, source: &EndpointSource) -> bool {
    match source {
        EndpointSource::Name(_) => true,
        EndpointSource::PendingService => false,
        EndpointSource::Service(service, _) => *view.get(&HasFqdnSlice { service: service.clone() }),
    }
}

/// The endpoints of an XBackend. There are none if it is invalid, or waits for its Service.
pub(crate) fn endpoints(view: &View<'_>, key: &ObjectKey) -> Vec<Endpoint> {
    let resolved = view.get(&XBackendOf { key: key.clone() });
    let Some(ResolvedXBackend { settings: Ok(settings), .. }) = resolved.as_ref() else { return Vec::new() };
    match &settings.source {
        EndpointSource::PendingService => Vec::new(),
        EndpointSource::Name(address) => vec![Endpoint::ready(address.clone())],
        EndpointSource::Service(service, port) => endpoints_at_port(view, service, *port),
    }
}
