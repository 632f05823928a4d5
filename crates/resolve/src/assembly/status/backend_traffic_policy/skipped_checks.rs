//! Warns about active health checks that are left out of Envoy's configuration.
//!
//! In a Kubernetes cluster, backends may not have certain addresses, such as loopback or the cloud's metadata service. A
//! DNS name can resolve to such an address, and Envoy does not look at the result before it sends a health check. So the
//! check is *skipped* for every backend that has an endpoint with a DNS name, such as a Service with an FQDN
//! EndpointSlice. The only exception is a `Backend` object, whose DNS names are trusted.
//!
//! That decision is made when the policy is applied to a route. This module only finds one such route, to name it in the
//! policy's warning.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_store::any_default_gateway;

use crate::assembly::attached_routes::AttachedRouteOf;
use crate::attachment::policy_hierarchy::listener_owners;
use crate::attachment::route_attachment::is_default_gateway;
use crate::base::aggregate::{Aggregate, AggregateOf};
use crate::base::engine::Engine;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::references::backends::names_may_reach_blocked_addresses;
use crate::references::policy_targets::Target;

/// The warning for a policy whose active health check is left out for a route under this target. It names the first
/// such route.
pub(super) fn findings(view: &View<'_>, policy: &ObjectKey, target: &Target) -> Vec<Finding> {
    let has_check = view.backend_traffic_policy(policy).is_some_and(|policy| {
        policy.spec.cluster.health_check.as_ref().is_some_and(|check| check.active.is_some())
    });
    // A check is skipped only if some addresses are blocked, and the engine connects to whatever a DNS name resolves
    // to.
    let may_skip_checks = has_check && names_may_reach_blocked_addresses(view);
    if !may_skip_checks {
        return Vec::new();
    }

    let route = first_route_without_check(view, policy, target);
    let mut validator = Validator::new(view);
    if let Some(route) = route {
        // In the message, "others" are the DNS names of backends that are not `Backend` objects.
        validator.ignored(
            &FieldPath::of("spec").fields("healthCheck.active"),
            format_args!(
                "in a cluster, Envoy checks only the DNS names of a Backend, and {route} uses others"
            ),
        );
    }
    validator.finish()
}

/// The first route under a target for which the policy's health check is left out.
fn first_route_without_check(view: &View<'_>, policy: &ObjectKey, target: &Target) -> Option<ObjectKey> {
    if target.object.kind.is_route() {
        return is_check_skipped(view, policy, &target.object).then(|| target.object.clone());
    }
    if target.is_backend() {
        let kinds = &view.engine().capabilities.route_kinds;
        let mut routes = kinds.iter().flat_map(|kind| view.referring(*kind, &target.object));
        return routes.find(|route| is_check_skipped(view, policy, route));
    }

    // The target is a Gateway or ListenerSet, so we search its routes. Routes that ask for a default Gateway instead of
    // naming one are indexed under a special key, which must be searched too if the target is a default Gateway.
    let default_gateway_key = is_default_gateway(view, &target.object).then(any_default_gateway);
    listener_owners(view, target).chain(default_gateway_key).find_map(|parent| {
        let routes_by_policy = view.get(&AggregateOf(AllSkippedChecks { parent }));
        routes_by_policy.combined.get(policy)?.first().cloned()
    })
}

fn is_check_skipped(view: &View<'_>, policy: &ObjectKey, route: &ObjectKey) -> bool {
    view.get(&SkippedChecksOf { route: route.clone() }).iter().any(|check| check.policy == *policy)
}

/// A policy whose health check is left out for a route.
#[derive(PartialEq)]
struct SkippedCheck {
    policy: ObjectKey,
    route: ObjectKey,
}

/// Query: the checks that are left out for a route. Policies read this instead of the route, so that other changes of the
/// route do not recompute their status.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SkippedChecksOf {
    route: ObjectKey,
}

impl Query for SkippedChecksOf {
    type Value = Vec<SkippedCheck>;

    fn compute(&self, view: &View<'_>) -> Vec<SkippedCheck> {
        let attached = view.get(&AttachedRouteOf { route: self.route.clone() });
        let Some(variants) = &attached.variants else { return Vec::new() };
        let policies = variants.skipped_checks.iter();
        policies.map(|policy| SkippedCheck { policy: policy.clone(), route: self.route.clone() }).collect()
    }
}

/// The routes indexed under one parent for which a check is left out, by policy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AllSkippedChecks {
    parent: ObjectKey,
}

impl Aggregate for AllSkippedChecks {
    type Part = SkippedChecksOf;
    type Combined = BTreeMap<ObjectKey, BTreeSet<ObjectKey>>;

    fn parents(&self) -> &[ObjectKey] {
        std::slice::from_ref(&self.parent)
    }

    fn kinds(engine: &Engine) -> Vec<Kind> {
        engine.capabilities.route_kinds.iter().copied().collect()
    }

    fn part(route: ObjectKey) -> SkippedChecksOf {
        SkippedChecksOf { route }
    }

    fn object(part: &SkippedChecksOf) -> &ObjectKey {
        &part.route
    }

    fn replace(
        &self,
        combined: &mut Self::Combined,
        old: Option<&Vec<SkippedCheck>>,
        new: Option<&Vec<SkippedCheck>>,
    ) {
        for SkippedCheck { policy, route } in old.into_iter().flatten() {
            combined.entry(policy.clone()).or_default().remove(route);
        }
        for SkippedCheck { policy, route } in new.into_iter().flatten() {
            combined.entry(policy.clone()).or_default().insert(route.clone());
        }
        combined.retain(|_, routes| !routes.is_empty());
    }
}
