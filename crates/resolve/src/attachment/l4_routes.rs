//! Resolves TLSRoutes, TCPRoutes and UDPRoutes, independently of where they attach.

use std::sync::Arc;

use portcullis_api::port::PortNumber;
use portcullis_api::references::BackendRef;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::{Failure, L4Route, Target, WeightedBackend};

use crate::attachment::route_attachment::CommonRouteSpec;
use crate::attachment::routes::{ResolvedRoute, RouteBlock, ServedRoute};
use crate::base::age::age;
use crate::base::causes::{
    BACKEND_FALLBACK_NO_EFFECT, DYNAMIC_RESOLVER_MISUSED, L4_RULE_IGNORED, L4_ZERO_WEIGHT,
};
use crate::base::finding::Finding;
use crate::base::origin::origin;
use crate::base::route_kinds::{RouteKind, RouteProtocol, l4_rules};
use crate::base::view::View;
use crate::references::backends::{self, UnresolvedBackend};

/// Resolves an L4 route. `None` if it does not exist.
///
/// Only the first rule is used. Only v1alpha2 allows several, and since rules have no matches, the first gets all
/// traffic.
pub(crate) fn read(view: &View<'_>, key: &ObjectKey, blocked: Option<&RouteBlock>) -> Option<ResolvedRoute> {
    let common = CommonRouteSpec::read(view, key)?;
    let rules = l4_rules(view.object(key)?)?;
    let references = rules.first().map(|rule| rule.backend_refs.as_slice()).unwrap_or_default();
    let path = FieldPath::of("spec").field("rules");
    let failure =
        blocked.and_then(|blocked| blocked.failure(rules.first().and_then(|rule| rule.name.as_ref())));
    let reader = Reader { view, key, common, references, failure, path: path.index(0).field("backendRefs") };
    let mut resolved_route = match RouteKind::of(key.kind)? {
        RouteKind::Tls => reader.read_tls(),
        kind => {
            let (route, unresolved, findings) = reader.read(kind.protocol());
            ResolvedRoute::accepted(ServedRoute::L4(route), unresolved, findings)
        }
    };
    let ignored = (1..rules.len()).map(|index| Finding::from_cause(&L4_RULE_IGNORED, path.index(index)));
    resolved_route.findings.extend(ignored);
    Some(resolved_route)
}

struct Reader<'a> {
    view: &'a View<'a>,
    key: &'a ObjectKey,
    common: CommonRouteSpec<'a>,
    references: &'a [BackendRef],
    /// Why no connection or datagram is forwarded.
    failure: Option<Failure>,
    path: FieldPath,
}

impl Reader<'_> {
    /// Resolves a TLSRoute for both modes of a listener.
    fn read_tls(&self) -> ResolvedRoute {
        let (terminated, mut unresolved, findings) = self.read(RouteProtocol::Stream);
        let (passthrough, passthrough_unresolved, passthrough_findings) =
            self.read(RouteProtocol::Passthrough);
        let route = ServedRoute::Tls { terminated, passthrough };
        // A sole dynamic resolver is an error only where TLS is terminated.
        match unresolved
            .pop_if(|finding| finding.cause == &DYNAMIC_RESOLVER_MISUSED && self.references.len() == 1)
        {
            Some(finding) => ResolvedRoute {
                termination_error: Some(Box::new(finding)),
                ..ResolvedRoute::accepted(route, passthrough_unresolved, passthrough_findings)
            },
            None => ResolvedRoute::accepted(route, unresolved, findings),
        }
    }

    /// Returns the route, the references that do not resolve, and all findings.
    fn read(&self, route_protocol: RouteProtocol) -> (Arc<L4Route>, Vec<Finding>, Vec<Finding>) {
        let (mut unresolved, mut findings) = (Vec::new(), Vec::new());
        let mut backends = Vec::with_capacity(self.references.len());
        for (index, reference) in self.references.iter().enumerate() {
            let (origin, mut resolved) =
                backends::resolve_backend(self.view, self.key, reference, route_protocol);
            if self.references.len() > 1 && resolved.as_ref().is_ok_and(|backend| backend.is_dynamic_resolver)
            {
                let message =
                    format!("{origin} is a DynamicResolver, which must be the only backend of its rule");
                resolved = Err(UnresolvedBackend::new(&DYNAMIC_RESOLVER_MISUSED, message));
            }
            let is_udp = route_protocol == RouteProtocol::Datagrams;
            let is_fallback = resolved.as_ref().is_ok_and(|backend| backend.is_fallback);
            let target = match resolved {
                Ok(backend) => {
                    if is_fallback && is_udp && self.references.len() > 1 {
                        findings
                            .push(Finding::from_cause(&BACKEND_FALLBACK_NO_EFFECT, self.path.index(index)));
                    }
                    self.failure.clone().map_or(Target::Cluster(backend.cluster), Target::Fail)
                }
                Err(UnresolvedBackend { cause, reason, message }) => {
                    let finding = Finding::new(cause, self.path.index(index), message.clone());
                    // Only a cause with a condition reason affects ResolvedRefs.
                    if !cause.reason.is_empty() {
                        unresolved.push(finding.clone());
                    }
                    findings.push(finding);
                    Target::Fail(Failure { status: 500, reason, message })
                }
            };
            let port = reference.port.map(PortNumber::get);
            let filters = Vec::new();
            backends.push(WeightedBackend {
                origin,
                port,
                weight: reference.weight,
                target,
                filters,
                is_fallback: is_fallback && !is_udp,
                fallback_level: 0,
            });
        }
        backends::promote_sole_fallbacks(&mut backends);
        if !backends.is_empty() && backends.iter().all(|backend| backend.weight == 0) {
            findings.push(Finding::from_cause(&L4_ZERO_WEIGHT, self.path.clone()));
        }
        let route = L4Route {
            origin: origin(self.key),
            age: age(self.common.metadata),
            hostnames: self.common.hostnames(),
            backends,
            authorization: None,
            effective_policy: None,
            security_policy: None,
        };
        (Arc::new(route), unresolved, findings)
    }
}
