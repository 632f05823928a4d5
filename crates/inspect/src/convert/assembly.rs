//! Builds the HTTPRoutes and policies to write, from the separate plans of all converted hosts.
//!
//! To keep the output short, hosts with equal rules share one HTTPRoute, and routes with equal settings share one
//! policy.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{HostPattern, Origin};
use portcullis_store::Store;
use serde_json::{Map, Value, json};

use super::hosts::{Plan, RoutePlan};
use super::listeners::hostnames;
use super::output::{Manifests, reference};
use super::source::Scheme;
use crate::origin::origin;

/// The most hostnames that the Gateway API allows in one HTTPRoute.
const MAX_HOSTNAMES: usize = 16;

/// The objects to write for the converted hosts, and where each object comes from.
#[derive(Default)]
pub(super) struct Assembly<'p> {
    pub(super) manifests: Manifests,
    /// The hosts that need each object.
    pub(super) hosts: BTreeMap<ObjectKey, BTreeSet<&'p HostPattern>>,
    /// The Ingress that each route comes from.
    pub(super) ingresses: BTreeMap<Origin, &'p Origin>,
}

/// A route, and the hosts that have it.
struct SharedRoute<'p> {
    plan: &'p RoutePlan,
    hosts: BTreeSet<&'p HostPattern>,
}

/// A policy, and the routes that have it.
struct SharedPolicy<'p> {
    settings: &'p Map<String, Value>,
    routes: Vec<ObjectKey>,
}

impl<'p> Assembly<'p> {
    /// Builds the objects for the converted hosts of `plan`. No object gets a name that is taken in `existing`.
    pub(super) fn new(plan: &'p Plan, existing: &Store) -> Assembly<'p> {
        let mut assembly = Assembly::default();

        // First the objects that the routes refer to, such as Backends. An object that only a left-out host needs is
        // not written.
        for (host, host_plan) in plan.converted() {
            for key in &host_plan.referenced {
                let Some(manifest) = plan.referenced.by_key.get(key) else { continue };
                assembly.manifests.by_key.insert(key.clone(), manifest.clone());
                assembly.hosts.entry(key.clone()).or_default().insert(host);
            }
        }

        let mut security_policies = Vec::new();
        let mut traffic_policies = Vec::new();
        for route in shared_routes(plan) {
            let route_plan = route.plan;
            let key = assembly.add_route(route, existing);
            share_policy(&mut security_policies, &route_plan.policies.security, &key);
            share_policy(&mut traffic_policies, &route_plan.policies.traffic, &key);
        }

        for policy in &security_policies {
            assembly.add_policy(Kind::SecurityPolicy, policy, existing);
        }
        for policy in &traffic_policies {
            assembly.add_policy(Kind::BackendTrafficPolicy, policy, existing);
        }
        assembly
    }

    /// Adds an HTTPRoute that is named after its Ingress, and returns its key.
    fn add_route(&mut self, SharedRoute { plan, hosts }: SharedRoute<'p>, existing: &Store) -> ObjectKey {
        // An Ingress has separate routes for HTTP and HTTPS. The suffix tells their names apart.
        let suffix = if plan.scheme == Scheme::Http { "-http" } else { "" };
        let name = format!("{}{suffix}", plan.ingress.name);
        let spec = json!({"parentRefs": plan.parents, "hostnames": hostnames(hosts.iter().copied()), "rules": plan.rules});
        let preferred_key = ObjectKey::new(Kind::HttpRoute, &plan.ingress.namespace, name);
        let key = self.manifests.add_annotated(existing, &preferred_key, plan.policies.annotations(), spec);

        self.ingresses.insert(origin(&key), &plan.ingress);
        self.hosts.insert(key.clone(), hosts);
        key
    }

    /// Adds a policy that targets all the routes that share it. The policy is named after the first of them.
    fn add_policy(&mut self, kind: Kind, policy: &SharedPolicy<'_>, existing: &Store) {
        let Some(first_route) = policy.routes.iter().min() else { return };
        let mut spec = policy.settings.clone();
        spec.insert("targetRefs".into(), policy.routes.iter().map(reference).collect());
        let key = self.manifests.add(
            existing,
            &ObjectKey::new(kind, &first_route.namespace, &*first_route.name),
            spec.into(),
        );

        // A host needs the policy if it needs one of the routes that the policy targets.
        let hosts =
            policy.routes.iter().filter_map(|route| self.hosts.get(route)).flatten().copied().collect();
        self.hosts.insert(key, hosts);
    }
}

/// Groups the equal routes of different hosts, so that each group becomes one HTTPRoute with several hostnames.
fn shared_routes(plan: &Plan) -> Vec<SharedRoute<'_>> {
    let mut by_ingress: BTreeMap<&Origin, Vec<SharedRoute<'_>>> = BTreeMap::new();
    for (host, host_plan) in plan.converted() {
        for route in &host_plan.routes {
            let routes = by_ingress.entry(&route.ingress).or_default();
            match routes.iter_mut().find(|shared| shared.plan == route && shared.has_room_for(host)) {
                Some(shared) => {
                    shared.hosts.insert(host);
                }
                None => routes.push(SharedRoute { plan: route, hosts: BTreeSet::from([host]) }),
            }
        }
    }
    by_ingress.into_values().flatten().collect()
}

impl SharedRoute<'_> {
    /// Whether `host` can join this route's hostnames. A route for all hosts has no hostnames, so it is never shared.
    fn has_room_for(&self, host: &HostPattern) -> bool {
        self.hosts.len() < MAX_HOSTNAMES
            && *host != HostPattern::Any
            && !self.hosts.contains(&HostPattern::Any)
    }
}

/// Adds `route` to the policy that has the same settings, or else to a new policy.
///
/// A policy can only target the routes of its own namespace, so routes of different namespaces never share one.
fn share_policy<'p>(
    policies: &mut Vec<SharedPolicy<'p>>,
    settings: &'p Map<String, Value>,
    route: &ObjectKey,
) {
    if settings.is_empty() {
        return;
    }

    let equal_policy = policies.iter_mut().find(|policy| {
        let is_in_namespace = policy.routes.first().is_some_and(|other| other.namespace == route.namespace);
        is_in_namespace && policy.settings == settings
    });
    match equal_policy {
        Some(policy) => policy.routes.push(route.clone()),
        None => policies.push(SharedPolicy { settings, routes: vec![route.clone()] }),
    }
}
