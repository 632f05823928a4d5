//! Reports the active health checks that Envoy does not get, because they could reach blocked addresses.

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
use crate::references::backends::cannot_check_l4_names;
use crate::references::policy_targets::Target;

/// The warning for a policy whose active health check is left out for a route under this target. It names the first.
pub(super) fn findings(view: &View<'_>, policy: &ObjectKey, target: &Target) -> Vec<Finding> {
    let has_check = view.backend_traffic_policy(policy).is_some_and(|policy| {
        policy.spec.cluster.health_check.as_ref().is_some_and(|check| check.active.is_some())
    });
    if !has_check || !cannot_check_l4_names(view) {
        return Vec::new();
    }
    let route = if target.object.kind.is_route() {
        let skipped = view.get(&SkippedChecksOf { route: target.object.clone() });
        skipped.iter().any(|check| check.policy == *policy).then(|| target.object.clone())
    } else if target.is_backend() {
        let kinds = &view.engine().capabilities.route_kinds;
        let mut routes = kinds.iter().flat_map(|kind| view.referring(*kind, &target.object));
        routes.find(|route| {
            view.get(&SkippedChecksOf { route: route.clone() }).iter().any(|it| it.policy == *policy)
        })
    } else {
        let as_default = is_default_gateway(view, &target.object).then(any_default_gateway);
        listener_owners(view, target).chain(as_default).find_map(|parent| {
            view.get(&AggregateOf(AllSkippedChecks { parent })).combined.get(policy)?.first().cloned()
        })
    };
    let mut validator = Validator::new(view);
    if let Some(route) = route {
        validator.ignored(
            &FieldPath::of("spec").fields("healthCheck.active"),
            format_args!(
                "in a cluster, Envoy checks only the DNS names of a Backend, and {route} uses others"
            ),
        );
    }
    validator.finish()
}

#[derive(PartialEq)]
struct SkippedCheck {
    policy: ObjectKey,
    route: ObjectKey,
}

/// Query: the checks that are left out for a route. It shields policies from all other changes of the route.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SkippedChecksOf {
    route: ObjectKey,
}

impl Query for SkippedChecksOf {
    type Value = Vec<SkippedCheck>;

    fn compute(&self, view: &View<'_>) -> Vec<SkippedCheck> {
        let attached = view.get(&AttachedRouteOf { route: self.route.clone() });
        let policies = attached.variants.iter().flat_map(|variants| &variants.skipped_checks);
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
