//! Client certificate validation (mTLS) on a Gateway's HTTPS listeners.

use std::sync::Arc;

use portcullis_api::gateway::{ClientValidation as ApiClientValidation, ClientValidationMode, FrontendTls};
use portcullis_api::references::ObjectRef;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{CaBundle, CaSet, ClientMode, ClientValidation};

use crate::base::causes::{
    CLIENT_CA_NOT_PERMITTED, Cause, INVALID_CLIENT_CA_REF, UNSUPPORTED_CLIENT_CA_KIND,
};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::origin::namespace_or;
use crate::base::unwatched::Target;
use crate::base::view::View;
use crate::references::ca_bundles::{self, CaBundleOf};
use crate::references::grants::{Referrer, permits};

/// Query: the client certificate validation for the HTTPS listeners on a port, including those of ListenerSets. `None` if
/// none is required.
///
/// The Gateway configures this even for a ListenerSet's listener. So ReferenceGrants are always checked for the Gateway.
///
/// Source: `FrontendTLSConfig` field documentation: an entry of `perPort` replaces `default` whole.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientValidationOf {
    pub(crate) gateway: ObjectKey,
    pub(crate) port: u16,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RequiredValidation {
    /// The validation, with those CAs whose references resolve. `None` if none resolves. Validation is still required then, so
    /// no client can be admitted.
    pub(crate) validation: Option<Arc<ClientValidation>>,
    /// References that do not resolve.
    pub(crate) unresolved: Vec<Finding>,
}

impl Query for ClientValidationOf {
    type Value = Option<RequiredValidation>;

    fn compute(&self, view: &View<'_>) -> Option<RequiredValidation> {
        let gateway = view.gateway(&self.gateway)?;
        let frontend = gateway.spec.tls.as_ref()?.frontend.as_ref()?;
        let (configured, validation_path) = validation_for_port(frontend, self.port)?;

        let path = validation_path.field("caCertificateRefs");
        let referrer = Referrer::from_key(&self.gateway);
        let mut unresolved = Vec::new();
        let mut bundles = Vec::new();
        for (index, reference) in configured.ca_certificate_refs.iter().enumerate() {
            match bundle(view, &referrer, reference) {
                Ok(bundle) => bundles.push(bundle),
                Err((cause, message)) => unresolved.push(Finding::new(cause, path.index(index), message)),
            }
        }

        let mode = mode(&configured.mode);
        let validation = CaSet::new(bundles).map(|authorities| {
            // The default `checks` ask for nothing beyond a chain to one of the CAs.
            Arc::new(ClientValidation { mode, authorities: Arc::new(authorities), checks: Arc::default() })
        });
        Some(RequiredValidation { validation, unresolved })
    }
}

/// The validation that applies to a port, and its field path.
fn validation_for_port(frontend: &FrontendTls, port: u16) -> Option<(&ApiClientValidation, FieldPath)> {
    let root = FieldPath::of("spec").fields("tls.frontend");
    let entry_for_port = frontend.per_port.iter().enumerate().find(|(_, entry)| entry.port.get() == port);
    let (tls, path) = match entry_for_port {
        Some((index, entry)) => (&entry.tls, root.field("perPort").index(index).field("tls")),
        None => (&frontend.default, root.field("default")),
    };
    Some((tls.validation.as_ref()?, path.field("validation")))
}

/// Converts a validation mode. An unknown mode is treated as the strictest.
fn mode(configured: &ClientValidationMode) -> ClientMode {
    match configured {
        ClientValidationMode::AllowInsecureFallback => ClientMode::AllowInsecureFallback,
        _ => ClientMode::AllowValidOnly,
    }
}

/// Whether any port requests a client certificate but accepts clients without a valid one.
pub(crate) fn is_insecure(frontend: &FrontendTls) -> bool {
    let all = frontend.per_port.iter().map(|entry| &entry.tls).chain([&frontend.default]);
    all.filter_map(|tls| tls.validation.as_ref())
        .any(|validation| mode(&validation.mode) == ClientMode::AllowInsecureFallback)
}

/// Loads the CA certificates of a reference. The error has a finding's cause and message.
///
/// The ReferenceGrant is checked first, so that an unpermitted reference reveals nothing about its target.
/// Cluster-scoped objects need no grant.
fn bundle(
    view: &View<'_>,
    referrer: &Referrer,
    reference: &ObjectRef,
) -> Result<Arc<CaBundle>, (&'static Cause, String)> {
    let group = reference.group.as_str();
    let kind = reference.kind.as_str();
    let name = reference.name.as_str();
    let namespace = namespace_or(reference.namespace.as_ref(), &referrer.namespace);

    let supported_kind = ca_bundles::kind_of(view, group, kind);
    let is_namespaced = supported_kind.is_none_or(Kind::is_namespaced);
    if is_namespaced && !permits(view, referrer, group, kind, &namespace, name) {
        return Err(Target { kind, namespace: &namespace, name }.denial(view, &CLIENT_CA_NOT_PERMITTED));
    }

    let Some(supported_kind) = supported_kind else {
        return Err((
            &UNSUPPORTED_CLIENT_CA_KIND,
            format!("{kind} {name} is not a kind that can hold CA certificates"),
        ));
    };
    let object = ObjectKey::new(supported_kind, namespace, reference.name.shared());
    (*view.get(&CaBundleOf { object })).clone().map_err(|why| (&INVALID_CLIENT_CA_REF, why))
}
