//! Combines the sources of TLS settings for one port of a backend: a BackendTLSPolicy, and the `spec.tls` of a Backend or
//! XBackend.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{Transport, UpstreamTls};

use super::inline::InlineTlsOf;
use super::policy::PolicyTlsOf;
use super::xbackend::XBackendTlsOf;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::policy_targets::{Target, effective_policy, mistargeted_policy};
use crate::references::service_ports::{find_port, service_of, uses_transport};

/// Query: the TLS settings for a backend's port, given by name. `None` if neither a policy nor the backend requires
/// TLS, and an error if TLS is required but its settings cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BackendTls {
    pub(crate) backend: ObjectKey,
    pub(crate) port: Option<Arc<str>>,
}

impl Query for BackendTls {
    type Value = Option<Result<Arc<UpstreamTls>, Arc<str>>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let backend = &self.backend;

        // A Backend's inline settings are already merged with its policy.
        if backend.kind == Kind::Backend
            && let Some(inline) = view.get(&InlineTlsOf { backend: backend.clone() }).as_ref()
        {
            return Some(inline.tls.clone().ok_or_else(|| unusable_message(backend)));
        }

        let mut policy_tls = self.policy_tls(view);
        if policy_tls.is_none()
            && let Some(service_query) = self.service_query(view)
        {
            policy_tls = (*view.get(&service_query)).clone();
        }
        if backend.kind != Kind::XBackend {
            return policy_tls;
        }

        // An XBackend's own settings are combined with those of its policy here.
        let xbackend_tls = view.get(&XBackendTlsOf { backend: backend.clone() });
        if !xbackend_tls.errors.is_empty() {
            return Some(Err(unusable_message(backend)));
        }
        match policy_tls.transpose() {
            Ok(policy_tls) => xbackend_tls.with_policy(policy_tls).map(Ok),
            Err(error) => Some(Err(error)),
        }
    }
}

impl BackendTls {
    /// For a Backend of type `KubernetesService`, the same query for the Service port that it points to. The Backend inherits
    /// that port's TLS. Otherwise it would be a way to reach, in plaintext, a Service that requires TLS.
    fn service_query(&self, view: &View<'_>) -> Option<BackendTls> {
        if self.backend.kind != Kind::Backend {
            return None;
        }
        let backend = view.backend(&self.backend)?;
        let (key, number) = service_of(&self.backend, &backend)?;
        let service = view.service(&key)?;
        let port = find_port(&service, number, Transport::Tcp)
            .filter(|port| uses_transport(port.protocol.as_deref(), Transport::Tcp))?;
        Some(BackendTls { backend: key, port: Some(port.name.as_deref().unwrap_or_default().into()) })
    }

    /// The settings of the BackendTLSPolicy that applies, or why they cannot be used. `None` if there is no such policy.
    fn policy_tls(&self, view: &View<'_>) -> <Self as Query>::Value {
        let backend = &self.backend;

        // An unnamed port has the empty name, and only a policy on the whole backend can cover it.
        let target = Target::new(backend.clone(), self.port.clone().filter(|port| !port.is_empty()));
        let Some(policy) = effective_policy(view, Kind::BackendTlsPolicy, target) else {
            // No policy targets this port. But a policy that names this backend incorrectly, for example with an unknown port
            // name, may have been meant for it. The port then gets no traffic.
            let policy = mistargeted_policy(view, Kind::BackendTlsPolicy, backend)?;
            return Some(Err(format!("a target of {policy} names {backend} incorrectly").into()));
        };
        let resolved = view.get(&PolicyTlsOf { policy: policy.clone() });
        Some(resolved.tls.clone().ok_or_else(|| unusable_message(&policy)))
    }
}

fn unusable_message(source: &ObjectKey) -> Arc<str> {
    format!("{source} requires TLS, but its settings cannot be used").into()
}
