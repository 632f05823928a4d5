//! Resolves the backendRefs of an HTTPRoute or GRPCRoute rule, with their filters, sessions and fallback.
//!
//! A *fallback* backend gets requests only when the backends of a higher priority are unavailable.
//!
//! A *picker* is the endpoint picker of an InferencePool: an external service that chooses each request's endpoint.

use std::collections::BTreeSet;

use portcullis_api::http_route::{HttpBackendRef, HttpRouteRule};
use portcullis_api::port::PortNumber;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Failure, FailureReason, Filter, Target, WeightedBackend};

use super::rules::ResolvedRule;
use crate::base::causes::{DYNAMIC_RESOLVER_MISUSED, FALLBACK_LIMITED, PICKER_TAKES_PRECEDENCE};
use crate::base::finding::{Finding, messages};
use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;
use crate::references::backends::{self, UnresolvedBackend};
use crate::references::gateway_api_filters::{Filters, Scope};

/// Resolves the backendRefs of one rule.
pub(super) struct BackendReader<'a> {
    pub(super) view: &'a View<'a>,
    pub(super) route: &'a ObjectKey,
    pub(super) rule: &'a HttpRouteRule,
    /// The path of the rule's `backendRefs`.
    pub(super) path: FieldPath,
}

impl BackendReader<'_> {
    /// The rule's backends, one for each reference. Their findings are added to `resolved_rule`.
    pub(super) fn read(&self, resolved_rule: &mut ResolvedRule) -> Vec<WeightedBackend> {
        let mut backends = Vec::with_capacity(self.rule.backend_refs.len());
        let mut priorities = Vec::with_capacity(self.rule.backend_refs.len());
        for (index, reference) in self.rule.backend_refs.iter().enumerate() {
            let (backend, priority) = self.read_one(reference, self.path.index(index), resolved_rule);
            backends.push(backend);
            priorities.push(priority);
        }

        assign_levels(&mut backends, &priorities);
        if has_picker(&backends) {
            self.disable_fallbacks(&mut backends, resolved_rule);
        }
        resolved_rule.notes.extend(self.fallback_limitation(&backends));
        backends
    }

    /// Resolves one backendRef. Returns the backend and its priority, where 0 is the highest.
    fn read_one(
        &self,
        reference: &HttpBackendRef,
        path: FieldPath,
        resolved_rule: &mut ResolvedRule,
    ) -> (WeightedBackend, u32) {
        let mut filters = Filters::resolve(
            self.view,
            self.route,
            &reference.filters,
            Scope::Backend,
            &path.field("filters"),
        );
        let protocol = RouteProtocol::for_kind(self.route.kind);
        let (origin, resolved) =
            backends::resolve_backend(self.view, self.route, &reference.into(), protocol);

        // Unless a filter sets the priority, it is 1 for a Backend marked as fallback, and 0 otherwise.
        let is_fallback = resolved.as_ref().is_ok_and(|backend| backend.is_fallback);
        let priority = filters.priorities.first().copied().unwrap_or(is_fallback.into());

        let target = match resolved {
            Ok(backend) if backend.is_dynamic_resolver && self.rule.backend_refs.len() > 1 => {
                let message =
                    format!("{origin} is a DynamicResolver, which must be the only backend of its rule");
                let error = UnresolvedBackend::new(&DYNAMIC_RESOLVER_MISUSED, message);
                failing_target(error, path, resolved_rule)
            }
            Ok(backend) if filters.unresolved.is_empty() => {
                // The rule's own session persistence takes precedence.
                if self.rule.session_persistence.is_none()
                    && let Some(session) = backend.session.as_deref()
                {
                    filters.filters.push(Filter::Session(session.clone()));
                }
                if let Some(picker) = backend.picker {
                    filters.filters.push(Filter::EndpointPicker(*picker));
                }
                Target::Cluster(backend.cluster)
            }

            // The backend is usable, but one of its filters is not. The filter must not be skipped, so the requests fail.
            Ok(_) => Target::Fail(Failure {
                status: 500,
                reason: FailureReason::FilterUnresolved,
                message: messages(&filters.unresolved).into(),
            }),
            Err(error) => failing_target(error, path, resolved_rule),
        };

        resolved_rule.invalid.extend(filters.invalid);
        resolved_rule.unresolved.extend(filters.unresolved);
        resolved_rule.notes.extend(filters.notes);

        // The port of a reference to an InferencePool is ignored, because the pool specifies its own target ports.
        let is_pool = *origin.kind == *Kind::InferencePool.as_str();
        let port = if is_pool { None } else { reference.port.map(PortNumber::get) };
        let backend = WeightedBackend {
            origin,
            port,
            weight: reference.weight,
            target,
            filters: filters.filters,
            // `assign_levels` sets these two once the priorities of all backends are known. The local `is_fallback` above
            // only chose the default priority.
            is_fallback: false,
            fallback_level: 0,
        };
        (backend, priority)
    }

    /// Gives the fallback backends no traffic, and adds a note for each to the rule's findings.
    ///
    /// This is for a rule with a picker. The picker chooses an endpoint of its pool before it is known whether the request
    /// would have to fall back, so the two cannot be combined.
    fn disable_fallbacks(&self, backends: &mut [WeightedBackend], resolved_rule: &mut ResolvedRule) {
        for (index, backend) in backends.iter_mut().enumerate().filter(|(_, backend)| backend.is_fallback) {
            backend.weight = 0;
            backend.is_fallback = false;
            backend.fallback_level = 0;
            let message = format!(
                "the fallback {} gets no requests, because the rule has a pool with an endpoint picker",
                backend.origin
            );
            resolved_rule.notes.push(Finding::new(&PICKER_TAKES_PRECEDENCE, self.path.index(index), message));
        }
    }

    /// A finding if the rule has a fallback backend that the engine cannot fully honour. Envoy can combine a fallback neither
    /// with session persistence, nor with backends that have different filters.
    fn fallback_limitation(&self, backends: &[WeightedBackend]) -> Option<Finding> {
        let fallback = backends.iter().find(|backend| backend.is_fallback && backend.weight > 0)?;
        if self.view.engine().capabilities.filters_fallback_backends {
            return None;
        }

        let mut backend_filters = backends.iter().flat_map(|backend| &backend.filters);
        let has_session = self.rule.session_persistence.is_some()
            || backend_filters.any(|filter| matches!(filter, Filter::Session(_)));
        let message = if has_session {
            "Envoy cannot combine session persistence with a fallback backend"
        } else if backends.iter().any(|backend| backend.filters != fallback.filters) {
            "Envoy applies the filters of the primary backend to requests that fall back; if the credentials differ, requests fail"
        } else {
            return None;
        };
        Some(Finding::new(&FALLBACK_LIMITED, self.path.clone(), message))
    }
}

/// Whether an endpoint picker chooses the endpoint for some requests of a rule.
pub(super) fn has_picker(backends: &[WeightedBackend]) -> bool {
    backends.iter().any(|backend| backend.weight > 0 && backend.picker().is_some())
}

/// Marks the fallback backends and sets their levels. `priorities` has one element for each backend.
///
/// Among the backends with a weight above 0, those of the highest priority (the lowest number) are the primaries. The
/// next priority is fallback level 0, the one after it level 1, and so on.
fn assign_levels(backends: &mut [WeightedBackend], priorities: &[u32]) {
    let with_weight = backends.iter().zip(priorities).filter(|(backend, _)| backend.weight > 0);
    let priorities_in_use: BTreeSet<u32> = with_weight.map(|(_, priority)| *priority).collect();
    for (backend, priority) in backends.iter_mut().zip(priorities) {
        let higher_priority_count = priorities_in_use.range(..priority).count();
        backend.is_fallback = higher_priority_count > 0;
        backend.fallback_level = u8::try_from(higher_priority_count.saturating_sub(1)).unwrap_or(u8::MAX);
    }
}

/// Records why a backend cannot be used, and returns a target that fails its share of the requests.
fn failing_target(error: UnresolvedBackend, path: FieldPath, resolved_rule: &mut ResolvedRule) -> Target {
    let UnresolvedBackend { cause, reason, message } = error;
    resolved_rule.record_backend_error(Finding::new(cause, path, message.clone()));
    Target::Fail(Failure { status: 500, reason, message })
}
