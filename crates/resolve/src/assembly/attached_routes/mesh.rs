//! What becomes of a route in the service mesh, where its parent is a Service.
//!
//! The mesh's proxy runs on the client's side, and a client can bypass it by dialling a pod's address directly. So the
//! mesh cannot enforce a protection such as authentication. Serving the rule without its protection would be misleading,
//! so such a rule responds with 500 in the mesh. If the route also has Gateways as parents, it works there as usual.

use std::sync::Arc;

use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    Action, Cluster, ClusterKey, Failure, FailureReason, Filter, HostPattern, L4Route, Origin, Rule, Target,
    WeightedBackend,
};

use crate::attachment::routes::ServedRoute;
use crate::base::causes::{Cause, MESH_BACKEND_UNSUPPORTED, MESH_PROTECTION_REFUSED};
use crate::base::finding::Finding;
use crate::base::view::View;
use crate::policy_kinds::route_place::PolicyEffects;
use crate::references::backends::{ClusterOf, Routing};
use crate::references::endpoints::with_routing;

/// Adapts a route to the mesh, after its policies have been applied.
pub(super) struct MeshAdapter<'a> {
    pub(super) view: &'a View<'a>,
    pub(super) effects: &'a mut PolicyEffects,
}

/// What a route passes on to its backends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Traffic {
    Requests,
    Connections,
}

impl MeshAdapter<'_> {
    /// Adapts a route of any kind. Its hostnames are dropped, because the Service's address selects the route.
    pub(super) fn adapt_route(&mut self, served: &mut ServedRoute) {
        match served {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => {
                let route = Arc::make_mut(route);
                route.hostnames = vec![HostPattern::Any];
                for rule in &mut route.rules {
                    self.adapt_rule(Arc::make_mut(rule));
                }
            }
            ServedRoute::L4(route) => self.adapt_l4_route(Arc::make_mut(route)),
            // The mesh terminates no TLS, so a TLSRoute is served as a plain L4 route.
            ServedRoute::Tls { passthrough, .. } => {
                *served = ServedRoute::L4(Arc::clone(passthrough));
                self.adapt_route(served);
            }

            // An Ingress never has a Service as its parent.
            ServedRoute::Ingress(_) => {}
        }
    }

    /// Reports that a rule's protection cannot be enforced, and returns the response that the rule gives instead.
    pub(super) fn refuse(&mut self, rule_index: usize, protection: impl std::fmt::Display) -> Failure {
        let message = format!("{protection} cannot be enforced for a Service parent");
        self.fail(&MESH_PROTECTION_REFUSED, rule_index, FailureReason::FilterUnresolved, message)
    }

    /// Reports a finding about a rule, only once, and returns an error response with the same message.
    fn fail(
        &mut self,
        cause: &'static Cause,
        rule_index: usize,
        reason: FailureReason,
        message: String,
    ) -> Failure {
        let finding = Finding::new(cause, FieldPath::of("spec").field("rules").index(rule_index), message);
        let failure = Failure { status: 500, reason, message: Arc::clone(&finding.message) };
        if !self.effects.mesh_findings.contains(&finding) {
            self.effects.mesh_findings.push(finding);
        }
        failure
    }

    /// Makes a rule fail if it has a filter that the mesh must refuse, and otherwise adapts its filters and backends.
    fn adapt_rule(&mut self, rule: &mut Rule) {
        let rule_index = rule.id.index;
        let backend_filters = rule.backends().iter().flat_map(|backend| &backend.filters);
        let refused_filter = rule.filters.iter().chain(backend_filters).find_map(|filter| match filter {
            // A client could avoid the check.
            Filter::Auth(_) => Some("an ExternalAuth filter"),
            // A client could read the credential.
            Filter::Credential(_) => Some("credential injection"),
            _ => None,
        });
        if let Some(protection) = refused_filter {
            rule.filters = Vec::new();
            rule.action = Action::Fail(self.refuse(rule_index, protection));
            return;
        }

        self.adapt_filters(&mut rule.filters, rule_index);
        if let Action::Forward(forward) = &mut rule.action {
            for backend in &mut forward.backends {
                self.adapt_backend(backend, rule_index, Traffic::Requests);
            }
        }
    }

    /// Drops global rate limits and endpoint pickers, which the mesh does not run, and the mirrors whose backends it cannot
    /// reach. Unlike the filters that `adapt_rule` refuses, none of these makes the rule fail.
    fn adapt_filters(&mut self, filters: &mut Vec<Filter>, rule_index: usize) {
        filters.retain_mut(|filter| match filter {
            Filter::GlobalRateLimit(_) | Filter::EndpointPicker(_) => false,
            Filter::Mirror(mirror) => {
                let adapted =
                    self.adapt_cluster(&mirror.origin, &mirror.cluster, rule_index, Traffic::Requests);
                let Ok(cluster) = adapted else { return false };
                mirror.cluster = cluster;
                true
            }
            _ => true,
        });
    }

    fn adapt_l4_route(&mut self, route: &mut L4Route) {
        route.hostnames = vec![HostPattern::Any];
        // Only the first rule of an L4 route is served.
        let rule_index = 0;
        for backend in &mut route.backends {
            self.adapt_backend(backend, rule_index, Traffic::Connections);
        }
    }

    fn adapt_backend(&mut self, backend: &mut WeightedBackend, rule_index: usize, traffic: Traffic) {
        self.adapt_filters(&mut backend.filters, rule_index);
        if let Target::Cluster(key) = &backend.target {
            backend.target = match self.adapt_cluster(&backend.origin, key, rule_index, traffic) {
                Ok(adapted) => Target::Cluster(adapted),
                Err(failure) => Target::Fail(failure),
            };
        }
    }

    /// Derives the cluster by which the mesh reaches a backend, and returns its key. The mesh can only reach Services. For
    /// any other backend, the error is the response that its requests get.
    ///
    /// The derived cluster has no active health checks, because the mesh does not run them. For an L4 route it has no
    /// backend TLS either, because the client's bytes are forwarded as they are, with any TLS of the client's own.
    fn adapt_cluster(
        &mut self,
        backend: &Origin,
        key: &ClusterKey,
        rule_index: usize,
        traffic: Traffic,
    ) -> Result<ClusterKey, Failure> {
        if *backend.kind != *Kind::Service.as_str() {
            let message =
                format!("{backend} is not a Service, so calls through a Service parent cannot reach it");
            return Err(self.fail(
                &MESH_BACKEND_UNSUPPORTED,
                rule_index,
                FailureReason::BackendInvalid,
                message,
            ));
        }

        let mut cluster = match self.effects.clusters.get(key) {
            Some(variant) => Cluster::clone(variant),
            None => Cluster::clone(&self.view.get(&ClusterOf { key: key.clone() })),
        };
        cluster.key.endpoints = with_routing(self.view, &key.endpoints, self.routing(backend));

        // Gateways may use the same backend, and must keep the original settings. So a cluster whose settings we change
        // gets a key of its own.
        let drops_tls = traffic == Traffic::Connections && cluster.tls.is_some();
        if drops_tls {
            cluster.tls = None;
        }
        if drops_tls || cluster.policy.health_check.is_some() {
            Arc::make_mut(&mut cluster.policy).health_check = None;
            cluster.key.variant = Some(format!("{};mesh", key.variant.as_deref().unwrap_or_default()).into());
        }

        let adapted_key = cluster.key.clone();
        if adapted_key != *key {
            self.effects.clusters.insert(adapted_key.clone(), Arc::new(cluster));
        }
        Ok(adapted_key)
    }

    /// Whether the mesh connects to a Service's cluster IP, or to its endpoints.
    ///
    /// It normally connects to the endpoints. It uses the cluster IP if the Service has a node-local traffic policy, or
    /// affinity by client address. The proxy's connections leave from the client's pod, so kube-proxy then applies these
    /// two settings just as it would without the mesh.
    fn routing(&self, backend: &Origin) -> Routing {
        let key = ObjectKey::new(Kind::Service, &backend.namespace, Arc::clone(&backend.name));
        let service = self.view.service(&key);
        let Some(spec) = service.as_ref().and_then(|service| service.spec.as_ref()) else {
            return Routing::EndpointSlice;
        };

        let needs_kube_proxy = spec.internal_traffic_policy.as_deref() == Some("Local")
            || spec.session_affinity.as_deref() == Some("ClientIP");
        if needs_kube_proxy { Routing::ClusterIp } else { Routing::EndpointSlice }
    }
}
