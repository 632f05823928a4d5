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

/// The `backendSettings` that apply only to routes, and are reported as having no effect on a service. `retry` and
/// `timeout.http.requestTimeout` are not listed, because some filters do use them. Each filter reports those itself.
const ROUTE_FIELDS: &[&str] =
    &["timeout.http.streamIdleTimeout", "timeout.http.maxStreamDuration", "loadBalancer.dynamicModule"];

/// An entry of `backendRefs`, or the deprecated `backendRef`.
struct BackendEntry {
    path: FieldPath,
    reference: BackendRef,
    is_fallback: bool,
}

impl PolicyContext<'_> {
    /// The service in the `backendRefs` of the block at `path`. Returns `None` after reporting an error.
    ///
    /// All references must resolve. Their endpoints form one cluster and share the calls equally. A backend is left out
    /// of that cluster in three cases: its weight is 0, it is a fallback for other backends, or its protocol or TLS
    /// settings differ from those of the first backend.
    pub(crate) fn service(
        &mut self,
        path: &FieldPath,
        source: &BackendCluster,
        protocol: RouteProtocol,
    ) -> Option<ServiceCluster> {
        let mut backends = Vec::new();
        for entry in self.backend_entries(path, source) {
            let author = self.author(&entry.path);
            let service =
                ServiceCluster::from_reference(self, &entry.path, &author, &entry.reference, protocol)?;
            if entry.reference.weight > 0 {
                backends.push((entry, service));
            }
        }

        // Fallbacks go last, so the first backend is a fallback only if all are.
        backends.sort_by_key(|(entry, _)| entry.is_fallback);
        let mut backends = backends.into_iter();
        let Some((first_entry, first)) = backends.next() else {
            return self.invalid(&path.field("backendRefs"), "needs a backend with a weight above 0");
        };
        let has_only_fallbacks = first_entry.is_fallback;
        let first_path = &first_entry.path;

        let mut other_clusters = Vec::new();
        for (entry, service) in backends {
            if entry.is_fallback && !has_only_fallbacks {
                self.ignored(&entry.path, "a service that a filter calls has no fallback");
            } else if !backends::can_group(self.view, &first.cluster, &service.cluster) {
                self.ignored(
                    &entry.path,
                    format_args!("its protocol or TLS settings differ from those of {first_path}"),
                );
            } else {
                if entry.reference.weight != first_entry.reference.weight {
                    self.ignored(&entry.path.field("weight"), "all endpoints share the calls equally");
                }
                other_clusters.push(service.cluster);
            }
        }

        let cluster = backends::group_cluster(&first.cluster, &other_clusters);
        Some(self.with_settings(path, source, ServiceCluster { cluster, ..first }))
    }

    /// The HTTP service that serves `url`. With `backendRefs` it is the one that [`Self::service`] returns, and without
    /// them it is the host of the URL.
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
        // `backendSettings` do not change which CAs are trusted, so the backend's plain cluster tells.
        let key = ClusterKey { variant: None, ..service.cluster.clone() };
        Some(self.view.get(&ClusterOf { key }).tls.as_ref()?.trust.clone())
    }

    /// The backends that a block lists, whether in `backendRefs` or in the deprecated `backendRef`.
    fn backend_entries(&mut self, path: &FieldPath, source: &BackendCluster) -> Vec<BackendEntry> {
        // `with_settings` reads the settings.
        let BackendCluster { backend_ref, backend_refs, backend_settings: _ } = source;

        if let Some(single) = backend_ref {
            let path = path.field("backendRef");
            if backend_refs.is_empty() {
                self.deprecated(&path, "backendRefs");
                return vec![BackendEntry { path, reference: single.into(), is_fallback: false }];
            }
            self.ignored(&path, "backendRefs takes precedence");
        }

        let list_path = path.field("backendRefs");
        backend_refs
            .iter()
            .enumerate()
            .map(|(index, reference)| BackendEntry {
                path: list_path.index(index),
                reference: reference.into(),
                is_fallback: reference.fallback == Some(true),
            })
            .collect()
    }

    /// Applies the service's `backendSettings`. They need a *variant* of its cluster, a copy with those settings. This adds
    /// the variant to the context, and returns the service pointing to it. Without `backendSettings`, the service is
    /// returned unchanged.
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

        // A DNS name may resolve to an address that backends must not have, and Envoy's health check would reach it. So
        // the check is dropped if an endpoint has a DNS name, except for a `Backend` object, whose names are trusted.
        if let Some(check) = &mut settings.health_check
            && check.active.is_some()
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
