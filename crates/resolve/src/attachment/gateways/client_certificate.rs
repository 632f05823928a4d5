//! The client certificate that a Gateway presents to backends.

use std::sync::Arc;

use portcullis_api::references::SecretObjectRef;
use portcullis_api::{FieldPath, ObjectKey};
use portcullis_model::Certificate;

use crate::base::causes::{CERTIFICATE_NOT_PERMITTED, INVALID_CLIENT_CERTIFICATE_REF};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::certificates::certificate;
use crate::references::envoy_proxy::SettingsOf;
use crate::references::grants::Referrer;

/// Query: the client certificate for TLS backends, or why the referenced one cannot be used. In that case none is
/// presented, and backends that require one reject the connection.
///
/// The Gateway's own reference takes precedence over its EnvoyProxy's. Source:
/// `GatewayBackendTLS.clientCertificateRef` field documentation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientCertificate {
    pub(crate) gateway: ObjectKey,
}

impl Query for ClientCertificate {
    type Value = Option<Result<Arc<Certificate>, Finding>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let gateway = view.gateway(&self.gateway)?;
        let backend = gateway.spec.tls.as_ref().and_then(|tls| tls.backend.as_ref());
        if let Some(reference) = backend.and_then(|backend| backend.client_certificate_ref.as_ref()) {
            let path = FieldPath::of("spec").fields("tls.backend.clientCertificateRef");
            return Some(load_certificate(view, &self.gateway, reference, path));
        }

        let settings = view.get(&SettingsOf { gateway: self.gateway.clone() });
        let (proxy, reference) = settings.client_certificate.as_ref()?;
        Some(load_certificate(
            view,
            proxy,
            reference,
            // The reference is in the EnvoyProxy, so an error is reported at the Gateway's field for its parameters.
            FieldPath::of("spec").fields("infrastructure.parametersRef"),
        ))
    }
}

/// Loads the certificate that `referrer` refers to. An error is reported at `path` of the Gateway.
fn load_certificate(
    view: &View<'_>,
    referrer: &ObjectKey,
    reference: &SecretObjectRef,
    path: FieldPath,
) -> Result<Arc<Certificate>, Finding> {
    certificate(view, &Referrer::from_key(referrer), reference).map_err(|(cause, message)| {
        // Report every error as an invalid client certificate, except a missing ReferenceGrant, for which the status has a
        // separate reason.
        let cause = if cause == &CERTIFICATE_NOT_PERMITTED { cause } else { &INVALID_CLIENT_CERTIFICATE_REF };
        Finding::new(cause, path, message)
    })
}
