//! The clusters of the services that filters call: authorization services, key servers, identity providers and
//! external processors.

use portcullis_api::FieldPath;
use portcullis_api::backend_cluster::BackendCluster;
use portcullis_api::cluster_settings::ClusterSettings;
use portcullis_api::references::BackendRef;
use portcullis_model::{ClusterKey, Trust};

use super::PolicyContext;
use crate::base::route_kinds::RouteProtocol;
use crate::references::backends::{self, ClusterOf, ServiceCluster};
use crate::references::cluster_settings::service_settings;
use crate::references::endpoints::may_reach_blocked_addresses;

/// The settings that only routes have. The filter reports on `retry` and `timeout.http.requestTimeout` itself.
const ROUTE_FIELDS: &[&str] =
    &["timeout.http.streamIdleTimeout", "timeout.http.maxStreamDuration", "loadBalancer.dynamicModule"];

impl PolicyContext<'_> {
    /// The service in the `backendRefs` of the block at `path`. All references must resolve. Their endpoints share the
    /// calls, except those of a backend that is a fallback or is connected to differently than the first.
    pub(crate) fn service(
        &mut self,
        path: &FieldPath,
        source: &BackendCluster,
        protocol: RouteProtocol,
    ) -> Option<ServiceCluster> {
        let mut backends = Vec::new();
        for (path, reference, is_fallback) in self.backend_references(path, source) {
            let author = self.author(&path);
            let service = ServiceCluster::from_reference(self, &path, &author, &reference, protocol)?;
            backends.extend((reference.weight > 0).then_some((is_fallback, reference.weight, path, service)));
        }
        backends.sort_by_key(|(is_fallback, ..)| *is_fallback);
        let mut backends = backends.into_iter();
        let Some((has_only_fallbacks, first_weight, first_path, first)) = backends.next() else {
            return self.invalid(&path.field("backendRefs"), "needs a backend with a weight above 0");
        };
        let mut others = Vec::new();
        for (is_fallback, weight, path, service) in backends {
            if is_fallback && !has_only_fallbacks {
                self.ignored(&path, "a service that a filter calls has no fallback");
            } else if !backends::can_group(self.view, &first.cluster, &service.cluster) {
                self.ignored(
                    &path,
                    format_args!("its protocol or TLS settings differ from those of {first_path}"),
                );
            } else {
                if weight != first_weight {
                    self.ignored(&path.field("weight"), "all endpoints share the calls equally");
                }
                others.push(service.cluster);
            }
        }
        let cluster = backends::group_cluster(&first.cluster, &others);
        Some(self.with_settings(path, source, ServiceCluster { cluster, ..first }))
    }

    /// Like [`Self::service`] over HTTP. Without `backendRefs` it is the host of the URL.
    pub(crate) fn url_service(
        &mut self,
        path: &FieldPath,
        source: &BackendCluster,
        url_path: &FieldPath,
        url: &str,
    ) -> Option<ServiceCluster> {
        if !source.backend_refs.is_empty() {
            return self.service(path, source, RouteProtocol::Http);
        }
        let service = ServiceCluster::from_url(self, url_path, url)?;
        Some(self.with_settings(path, source, service))
    }

    /// The CAs with which a service's certificate is verified. `None` without TLS.
    pub(crate) fn service_trust(&self, service: &ServiceCluster) -> Option<Trust> {
        let key = ClusterKey { variant: None, ..service.cluster.clone() };
        Some(self.view.get(&ClusterOf { key }).tls.as_ref()?.trust.clone())
    }

    /// Each reference with its path, and whether it is a fallback.
    fn backend_references(
        &mut self,
        path: &FieldPath,
        source: &BackendCluster,
    ) -> Vec<(FieldPath, BackendRef, bool)> {
        // `with_settings` reads the settings.
        let BackendCluster { backend_ref, backend_refs, backend_settings: _ } = source;
        if let Some(single) = backend_ref {
            let path = path.field("backendRef");
            if backend_refs.is_empty() {
                self.deprecated(&path, "backendRefs");
                return vec![(path, single.into(), false)];
            }
            self.ignored(&path, "backendRefs takes precedence");
        }
        let (path, references) = (path.field("backendRefs"), backend_refs.iter().enumerate());
        references.map(|(index, one)| (path.index(index), one.into(), one.fallback == Some(true))).collect()
    }

    /// The service with the cluster variant that its `backendSettings` call for.
    fn with_settings(
        &mut self,
        path: &FieldPath,
        source: &BackendCluster,
        service: ServiceCluster,
    ) -> ServiceCluster {
        let Some(mut settings): Option<ClusterSettings> = source.backend_settings.clone() else {
            return service;
        };
        let path = path.field("backendSettings");
        service_settings::validate(self, &path, &settings, ROUTE_FIELDS);
        if let Some(check) = settings.health_check.as_mut().filter(|check| check.active.is_some())
            && may_reach_blocked_addresses(self.view, &service.cluster.endpoints)
        {
            check.active = None;
            self.ignored(
                &path.fields("healthCheck.active"),
                "in a cluster, Envoy checks only the DNS names of a Backend",
            );
        }
        let variant = Some(service_settings::variant(&self.author(&path), &settings));
        let cluster = ClusterKey { variant, ..service.cluster };
        self.clusters.push(service_settings::cluster(self.view, &cluster, &settings));
        ServiceCluster { cluster, ..service }
    }
}
