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

/// Resolves a TLSRoute, TCPRoute or UDPRoute. `None` if it does not exist. `blocked` says why the route must forward
/// nothing, if that is so.
///
/// Only the first rule is used. API version v1alpha2 allows several, but such rules have no matches, so the first would get
/// all traffic anyway.
pub(crate) fn read(view: &View<'_>, key: &ObjectKey, blocked: Option<&RouteBlock>) -> Option<ResolvedRoute> {
    let common = CommonRouteSpec::read(view, key)?;
    let rules = l4_rules(view.object(key)?)?;
    let first_rule = rules.first();
    let references = first_rule.map_or_default(|rule| rule.backend_refs.as_slice());
    let rule_name = first_rule.and_then(|rule| rule.name.as_ref());
    let failure = blocked.and_then(|blocked| blocked.failure(rule_name));

    let path = FieldPath::of("spec").field("rules");
    let resolver =
        RuleResolver { view, key, common, references, failure, path: path.index(0).field("backendRefs") };
    let mut resolved_route = match RouteKind::from_kind(key.kind)? {
        RouteKind::Tls => resolver.resolve_in_both_tls_modes(),
        kind => {
            let Resolution { route, unresolved, findings } = resolver.resolve_for_protocol(kind.protocol());
            ResolvedRoute::accepted(ServedRoute::L4(route), unresolved, findings)
        }
    };

    for index in 1..rules.len() {
        resolved_route.findings.push(Finding::from_cause(&L4_RULE_IGNORED, path.index(index)));
    }
    Some(resolved_route)
}

/// Resolves the first rule of an L4 route.
struct RuleResolver<'a> {
    view: &'a View<'a>,
    key: &'a ObjectKey,
    common: CommonRouteSpec<'a>,
    references: &'a [BackendRef],
    /// Why the rule forwards no connection or datagram, if it is blocked.
    failure: Option<Failure>,
    /// The path of the rule's `backendRefs`.
    path: FieldPath,
}

/// An L4 route, resolved for one protocol.
struct Resolution {
    route: Arc<L4Route>,
    /// The references that do not resolve.
    unresolved: Vec<Finding>,
    /// All findings, including those in `unresolved`.
    findings: Vec<Finding>,
}

impl RuleResolver<'_> {
    /// Resolves a TLSRoute twice, because it may attach to listeners of both modes: those that terminate TLS, and those that
    /// pass it through. The result holds both routes, but the findings of only one mode.
    fn resolve_in_both_tls_modes(&self) -> ResolvedRoute {
        let mut terminated = self.resolve_for_protocol(RouteProtocol::Stream);
        let passthrough = self.resolve_for_protocol(RouteProtocol::Passthrough);
        let route = ServedRoute::Tls { terminated: terminated.route, passthrough: passthrough.route };

        // A DynamicResolver backend connects to the server that the client's SNI names, which works only with passthrough. If
        // it is the rule's only backend, it is thus an error only on listeners that terminate TLS. That error is kept apart, in
        // `termination_error`, and the route's other findings are taken from `passthrough`.
        //
        // If the rule has other backends too, a DynamicResolver is an error in both modes, and needs no special handling.
        let has_sole_backend = self.references.len() == 1;
        let termination_error = terminated
            .unresolved
            .pop_if(|finding| has_sole_backend && finding.cause == &DYNAMIC_RESOLVER_MISUSED);
        match termination_error {
            Some(finding) => ResolvedRoute {
                termination_error: Some(Box::new(finding)),
                ..ResolvedRoute::accepted(route, passthrough.unresolved, passthrough.findings)
            },
            None => ResolvedRoute::accepted(route, terminated.unresolved, terminated.findings),
        }
    }

    /// Resolves the route for one way of forwarding: as a stream, as TLS passed through, or as datagrams.
    fn resolve_for_protocol(&self, route_protocol: RouteProtocol) -> Resolution {
        let has_several_backends = self.references.len() > 1;
        let is_udp = route_protocol == RouteProtocol::Datagrams;

        let mut unresolved = Vec::new();
        let mut findings = Vec::new();
        let mut backends = Vec::with_capacity(self.references.len());
        for (index, reference) in self.references.iter().enumerate() {
            let (origin, mut resolved) =
                backends::resolve_backend(self.view, self.key, reference, route_protocol);
            if has_several_backends && resolved.as_ref().is_ok_and(|backend| backend.is_dynamic_resolver) {
                let message =
                    format!("{origin} is a DynamicResolver, which must be the only backend of its rule");
                resolved = Err(UnresolvedBackend::new(&DYNAMIC_RESOLVER_MISUSED, message));
            }

            // A UDPRoute has no fallback: such a backend gets its share of the traffic like any other.
            let is_fallback = resolved.as_ref().is_ok_and(|backend| backend.is_fallback);
            if is_fallback && is_udp && has_several_backends {
                findings.push(Finding::from_cause(&BACKEND_FALLBACK_NO_EFFECT, self.path.index(index)));
            }

            let target = match resolved {
                Ok(backend) => match &self.failure {
                    Some(failure) => Target::Fail(failure.clone()),
                    None => Target::Cluster(backend.cluster),
                },
                Err(UnresolvedBackend { cause, reason, message }) => {
                    let finding = Finding::new(cause, self.path.index(index), message.clone());
                    // `cause.reason` is the reason for the route's status. If there is one, the finding makes the ResolvedRefs
                    // condition false. Otherwise the finding is only reported.
                    if !cause.reason.is_empty() {
                        unresolved.push(finding.clone());
                    }
                    findings.push(finding);

                    // This `reason` is unrelated to the status: it is the `FailureReason` that the proxy gives for the failed traffic.
                    Target::Fail(Failure { status: 500, reason, message })
                }
            };
            backends.push(WeightedBackend {
                origin,
                port: reference.port.map(PortNumber::get),
                weight: reference.weight,
                target,
                filters: Vec::new(),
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
        Resolution { route: Arc::new(route), unresolved, findings }
    }
}
