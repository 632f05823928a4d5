//! What becomes of a route under a Service parent.
//!
//! The proxy acts for the client, which can also dial a pod's address, so nothing that protects can be enforced. Such a rule
//! responds with 500 there, and stays as it is on Gateways.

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

/// Adapts a route whose policies have been applied.
pub(super) struct MeshAdapter<'a> {
    pub(super) view: &'a View<'a>,
    pub(super) effects: &'a mut PolicyEffects,
}

impl MeshAdapter<'_> {
    pub(super) fn route(&mut self, served: &mut ServedRoute) {
        match served {
            ServedRoute::Http(route) | ServedRoute::Grpc(route) => {
                let route = Arc::make_mut(route);
                route.hostnames = vec![HostPattern::Any];
                route.rules.iter_mut().for_each(|rule| self.rule(Arc::make_mut(rule)));
            }
            ServedRoute::L4(route) => self.l4_route(Arc::make_mut(route)),
            ServedRoute::Tls { passthrough, .. } => {
                *served = ServedRoute::L4(Arc::clone(passthrough));
                self.route(served);
            }
            ServedRoute::Ingress(_) => {}
        }
    }

    /// Reports a policy that cannot be enforced, and returns the response of the rule with this index.
    pub(super) fn refuse(&mut self, index: usize, protection: impl std::fmt::Display) -> Failure {
        let message = format!("{protection} cannot be enforced for a Service parent");
        self.fail(&MESH_PROTECTION_REFUSED, index, FailureReason::FilterUnresolved, message)
    }

    fn fail(
        &mut self,
        cause: &'static Cause,
        index: usize,
        reason: FailureReason,
        message: String,
    ) -> Failure {
        let finding = Finding::new(cause, FieldPath::of("spec").field("rules").index(index), message);
        let failure = Failure { status: 500, reason, message: Arc::clone(&finding.message) };
        if !self.effects.mesh_findings.contains(&finding) {
            self.effects.mesh_findings.push(finding);
        }
        failure
    }

    fn rule(&mut self, rule: &mut Rule) {
        let index = rule.id.index;
        let filters = rule.filters.iter().chain(rule.backends().iter().flat_map(|backend| &backend.filters));
        let refused = filters.into_iter().find_map(|filter| match filter {
            Filter::Auth(_) => Some("an ExternalAuth filter"),
            Filter::Credential(_) => Some("credential injection"),
            _ => None,
        });
        if let Some(protection) = refused {
            (rule.filters, rule.action) = (Vec::new(), Action::Fail(self.refuse(index, protection)));
            return;
        }
        self.filters(&mut rule.filters, index);
        if let Action::Forward(forward) = &mut rule.action {
            forward.backends.iter_mut().for_each(|backend| self.backend(backend, index, true));
        }
    }

    fn filters(&mut self, filters: &mut Vec<Filter>, index: usize) {
        filters.retain_mut(|filter| match filter {
            Filter::GlobalRateLimit(_) | Filter::EndpointPicker(_) => false,
            Filter::Mirror(mirror) => {
                let cluster = self.cluster(&mirror.origin, &mirror.cluster, index, true);
                cluster.map(|cluster| mirror.cluster = cluster).is_ok()
            }
            _ => true,
        });
    }

    fn l4_route(&mut self, route: &mut L4Route) {
        route.hostnames = vec![HostPattern::Any];
        route.backends.iter_mut().for_each(|backend| self.backend(backend, 0, false));
    }

    fn backend(&mut self, backend: &mut WeightedBackend, index: usize, is_http: bool) {
        self.filters(&mut backend.filters, index);
        if let Target::Cluster(key) = &backend.target {
            backend.target =
                self.cluster(&backend.origin, key, index, is_http).map_or_else(Target::Fail, Target::Cluster);
        }
    }

    /// A backend's cluster without active health checks, which no pod would make, and for connections without TLS, which
    /// their clients bring themselves.
    fn cluster(
        &mut self,
        backend: &Origin,
        key: &ClusterKey,
        index: usize,
        is_http: bool,
    ) -> Result<ClusterKey, Failure> {
        if *backend.kind != *Kind::Service.as_str() {
            let message =
                format!("{backend} is not a Service, so calls through a Service parent cannot reach it");
            return Err(self.fail(&MESH_BACKEND_UNSUPPORTED, index, FailureReason::BackendInvalid, message));
        }
        let variant = self.effects.clusters.get(key).cloned();
        let mut cluster = Cluster::clone(
            &variant.unwrap_or_else(|| Arc::clone(&self.view.get(&ClusterOf { key: key.clone() }))),
        );
        cluster.key.endpoints = with_routing(self.view, &key.endpoints, self.routing(backend));
        let had_tls = cluster.tls.take_if(|_| !is_http).is_some();
        if had_tls || cluster.policy.health_check.is_some() {
            Arc::make_mut(&mut cluster.policy).health_check = None;
            cluster.key.variant = Some(format!("{};mesh", key.variant.as_deref().unwrap_or_default()).into());
        }
        let adapted = cluster.key.clone();
        if adapted != *key {
            self.effects.clusters.insert(adapted.clone(), Arc::new(cluster));
        }
        Ok(adapted)
    }

    /// The proxy's connections leave from the client's pod, so at the cluster IP kube-proxy applies these two settings itself.
    fn routing(&self, backend: &Origin) -> Routing {
        let service =
            self.view.service(&ObjectKey::new(Kind::Service, &backend.namespace, Arc::clone(&backend.name)));
        let needs_kube_proxy =
            service.as_ref().and_then(|service| service.spec.as_ref()).is_some_and(|spec| {
                spec.internal_traffic_policy.as_deref() == Some("Local")
                    || spec.session_affinity.as_deref() == Some("ClientIP")
            });
        if needs_kube_proxy { Routing::ClusterIp } else { Routing::EndpointSlice }
    }
}
