//! Resolves a service that a filter calls, such as an authorization service, to a cluster. The service is named by a
//! backendRef or by a URL.

use std::sync::Arc;

use portcullis_api::port::PortNumber;
use portcullis_api::references::BackendRef;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{ClusterKey, Origin};

use super::resolve_as;
use super::url_hosts::url_cluster;
use crate::base::causes::REF_NOT_PERMITTED;
use crate::base::route_kinds::RouteProtocol;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::references::downloads::checked_url;

/// A service that a filter calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServiceCluster {
    pub(crate) cluster: ClusterKey,
    /// The object that the reference names. If the service has several references, this is from the first.
    pub(crate) origin: Origin,
    /// The port of that reference.
    pub(crate) port: Option<u16>,
    /// The `:authority` of gRPC calls.
    pub(crate) authority: Arc<str>,
}

impl ServiceCluster {
    /// The backend that `referrer` names at `path`. `None` after reporting why it cannot be used.
    pub(crate) fn from_reference(
        validator: &mut Validator<'_>,
        path: &FieldPath,
        referrer: &ObjectKey,
        reference: &BackendRef,
        protocol: RouteProtocol,
    ) -> Option<ServiceCluster> {
        let (origin, cluster) = resolve_as(validator.view, referrer, reference, protocol);
        let cluster = match cluster {
            Ok(cluster) => cluster,
            Err(error) if *error.cause == REF_NOT_PERMITTED => {
                validator.report(validator.causes.not_permitted, path, error.message);
                return None;
            }
            Err(error) => return validator.invalid(path, error.message),
        };

        let port = reference.port.map(PortNumber::get);
        Some(ServiceCluster {
            cluster,
            authority: authority(validator.view, &origin, port).into(),
            origin,
            port,
        })
    }

    /// The host of a URL, whose certificate is verified with the system's CAs. `None` after reporting an invalid URL.
    pub(crate) fn from_url(
        validator: &mut Validator<'_>,
        path: &FieldPath,
        url: &str,
    ) -> Option<ServiceCluster> {
        let url = checked_url(validator, path, url)?;
        let Some(cluster) = url_cluster(&url) else {
            return validator.invalid(path, "the URL has no valid host and port");
        };

        let origin = cluster.endpoints.origin.clone();
        let port = cluster.endpoints.port;
        let authority = format!("{}:{port}", origin.name).into();
        Some(ServiceCluster { cluster, origin, port: Some(port), authority })
    }
}

/// The `:authority` for calls to a backend, as in Envoy Gateway. For a Backend, it is the first DNS name among its
/// endpoints with that endpoint's port, or `name.namespace` if there is none. For other kinds it is `name.namespace:port`.
fn authority(view: &View<'_>, Origin { kind, namespace, name }: &Origin, port: Option<u16>) -> String {
    if &**kind != Kind::Backend.as_str() {
        return match port {
            Some(port) => format!("{name}.{namespace}:{port}"),
            None => format!("{name}.{namespace}"),
        };
    }

    if let Some(backend) = view.backend(&ObjectKey::new(Kind::Backend, namespace, Arc::clone(name)))
        && let Some(fqdn) = backend.spec.endpoints.iter().find_map(|endpoint| endpoint.fqdn.as_ref())
    {
        return format!("{}:{}", fqdn.hostname, fqdn.port);
    }
    format!("{name}.{namespace}")
}
