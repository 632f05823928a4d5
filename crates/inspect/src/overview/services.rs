//! The services that the filters of routes call, such as authorizers. A route's health follows theirs.

use std::collections::{BTreeMap, HashMap};

use portcullis_model::{Filter, ListenerFilters, Origin};

use super::configuration::ServedListeners;
use super::{BackendId, Health, Overview};

/// For each route its services, each with the route's health while that is down.
pub(super) type NeededServices = HashMap<Origin, BTreeMap<BackendId, Health>>;

pub(super) fn needed(listeners: &ServedListeners<'_>) -> NeededServices {
    let mut needed = NeededServices::new();
    for listener in listeners.values() {
        let of_listener: Vec<Filter> = match &listener.filters {
            ListenerFilters::Ask(auths) => auths.iter().cloned().map(Filter::Auth).collect(),
            ListenerFilters::Fail(_) => Vec::new(),
        };
        for rule in listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules) {
            let of_backends = rule
                .backends()
                .iter()
                .filter(|backend| backend.weight > 0)
                .flat_map(|backend| &backend.filters);
            for filter in of_listener.iter().chain(&rule.filters).chain(of_backends) {
                for cluster in filter.clusters() {
                    let services = needed.entry(rule.id.route.clone()).or_default();
                    let health =
                        services.entry(BackendId::from(&cluster.endpoints)).or_insert(Health::Healthy);
                    *health = health_without_service(filter).max(*health);
                }
            }
        }
    }
    needed
}

fn health_without_service(filter: &Filter) -> Health {
    match filter {
        Filter::Mirror(_) => Health::Healthy,
        Filter::ExtProc(processor) if processor.shadow_mode => Health::Healthy,
        Filter::ExtProc(processor) if !processor.fail_open => Health::Failing,
        Filter::Auth(auth) if auth.options.as_ref().is_none_or(|options| !options.fail_open) => {
            Health::Failing
        }
        Filter::GlobalRateLimit(limit) if limit.fail_closed => Health::Failing,
        Filter::ForwardAuth(_) => Health::Failing,
        // It fails open, or serves with the keys and sessions that it has. A picker counts with its pool's weight.
        _ => Health::Degraded,
    }
}

/// The health that a route has from its worst service, and that service. `None` if that is healthy.
pub(super) fn worst<'o>(route: &Origin, overview: &'o Overview) -> Option<(Health, &'o BackendId)> {
    let services = overview.configuration.needed_services.get(route)?.iter();
    let healths = services
        .filter_map(|(service, if_down)| Some((overview.backend(service)?.health.min(*if_down), service)));
    healths.max().filter(|(health, _)| *health != Health::Healthy)
}
