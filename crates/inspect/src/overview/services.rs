//! Tracks the external services that the filters of routes call, such as authorization servers.
//!
//! If such a service is down, the route's requests may fail although its backends are healthy. The overview therefore
//! lowers the route's health, and can name the service as the cause.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use portcullis_model::{Filter, ListenerFilters, Origin, Reason};
use portcullis_telemetry::Outcome;

use super::configuration::ServedListeners;
use super::{BackendId, Health, Overview};

/// The services of each route.
pub(super) type NeededServices = HashMap<Origin, BTreeMap<BackendId, Dependency>>;

/// What happens to a route while one of its services is down.
pub(super) struct Dependency {
    health: Health,
    /// The outcomes (reason codes in the request statistics) with which the route's requests then end.
    outcomes: Vec<Outcome>,
}

/// The services that each route needs, through the filters of its listeners, its rules and its backends.
pub(super) fn needed(listeners: &ServedListeners<'_>) -> NeededServices {
    let mut needed = NeededServices::new();
    for listener in listeners.values() {
        let listener_filters: Vec<Filter> = match &listener.filters {
            ListenerFilters::Ask(auths) => auths.iter().cloned().map(Filter::Auth).collect(),
            ListenerFilters::Fail(_) => Vec::new(),
        };
        for rule in listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules) {
            let backend_filters = rule
                .backends()
                .iter()
                .filter(|backend| backend.weight > 0)
                .flat_map(|backend| &backend.filters);
            for filter in listener_filters.iter().chain(&rule.filters).chain(backend_filters) {
                for cluster in filter.clusters() {
                    let services = needed.entry(rule.id.route.clone()).or_default();
                    let dependency =
                        services.entry(BackendId::from(&cluster.endpoints)).or_insert(Dependency::NONE);
                    dependency.add(Dependency::for_filter(filter));
                }
            }
        }
    }
    needed
}

impl Dependency {
    const NONE: Dependency = Dependency { health: Health::Healthy, outcomes: Vec::new() };

    /// What happens to a route while the service of this filter is down.
    fn for_filter(filter: &Filter) -> Dependency {
        use Filter::*;
        let fails = |reasons: &[Reason]| Dependency::new(Health::Failing, reasons);
        let degrades = |reasons: &[Reason]| Dependency::new(Health::Degraded, reasons);
        let fails_open = Dependency {
            health: Health::Degraded,
            outcomes: Vec::from_iter(Outcome::of_skipped(filter.kind())),
        };

        match filter {
            Auth(auth) if auth.options.as_ref().is_some_and(|options| options.fail_open) => fails_open,
            Auth(_) | ForwardAuth(_) => Dependency {
                health: Health::Failing,
                outcomes: vec![Reason::AuthFailed.into(), Outcome::AuthUnexpectedStatus],
            },
            // In shadow mode, the processor only observes requests.
            ExtProc(processor) if processor.shadow_mode => Dependency::NONE,
            ExtProc(processor) if processor.fail_open => fails_open,
            ExtProc(_) => fails(&[Reason::ExtProcFailed, Reason::ExtProcTimeout]),
            // A process has only one rate limit service, and no object names it. An outcome could not be traced back to
            // an object, so none is listed.
            GlobalRateLimit(limit) if limit.fail_closed => fails(&[]),
            GlobalRateLimit(_) => degrades(&[]),
            EndpointPicker(picker) if picker.fail_open => fails_open,
            // A picker's failure only degrades the route here. The rule's health already counts the picker's pool as
            // failing, according to that pool's weight.
            EndpointPicker(_) => degrades(&[Reason::PickerFailed, Reason::PickerTimeout]),
            // These filters keep serving with the keys and sessions that they have.
            Jwt(_) => degrades(&[Reason::JwksUnavailable]),
            Oidc(_) => degrades(&[Reason::OidcProviderFailed]),
            ErrorPages(_) => degrades(&[]),
            // A mirror's failure does not affect the request, and the other filters call no service.
            Mirror(_)
            | RequestHeaders(_)
            | ResponseHeaders(_)
            | Rewrite(_)
            | DynamicRewrite(_)
            | Cors(_)
            | Compression(_)
            | ResponseOverride(_)
            | Fault(_)
            | Session(_)
            | RequestBuffer(_)
            | LocalRateLimit(_)
            | BandwidthLimit(_)
            | Credential(_)
            | Csrf(_)
            | ApiKeyAuth(_)
            | BasicAuth(_)
            | Lua(_)
            | Wasm(_)
            | DynamicModule(_)
            | Authorization(_)
            | BodyLimit(_)
            | ClientRateLimit(_)
            | AddressFilter(_)
            | ProxyHeaders(_)
            | Directives(_)
            | ClientCertificate(_)
            | ClientConcurrencyLimit(_)
            | GrpcJsonTranscoder(_) => Dependency::NONE,
        }
    }

    fn new(health: Health, reasons: &[Reason]) -> Dependency {
        Dependency { health, outcomes: reasons.iter().copied().map(Outcome::Reason).collect() }
    }

    /// Merges in the dependency of another filter on the same service.
    fn add(&mut self, other: Dependency) {
        self.health = self.health.max(other.health);
        for outcome in other.outcomes {
            if !self.outcomes.contains(&outcome) {
                self.outcomes.push(outcome);
            }
        }
    }
}

/// The services of these routes whose failure ends requests with this outcome.
pub(super) fn causing<'n>(
    outcome: Outcome,
    routes: &[Origin],
    needed: &'n NeededServices,
) -> BTreeSet<&'n BackendId> {
    let services = routes.iter().filter_map(|route| needed.get(route)).flatten();
    services.filter(|(_, dependency)| dependency.outcomes.contains(&outcome)).map(|(id, _)| id).collect()
}

/// The worst health that any of a route's services gives it, and that service. `None` if none of them harms the route.
pub(super) fn worst<'o>(route: &Origin, overview: &'o Overview) -> Option<(Health, &'o BackendId)> {
    let services = overview.configuration.needed_services.get(route)?.iter();
    // `if_down.health` caps the effect. For example, a failing service that fails open only degrades the route.
    let healths = services.filter_map(|(service, if_down)| {
        Some((overview.backend(service)?.health.min(if_down.health), service))
    });
    healths.max().filter(|(health, _)| *health != Health::Healthy)
}
