//! The status and diagnostics of an object.

use std::sync::Arc;

use portcullis_api::backend::BackendStatus;
use portcullis_api::envoy_proxy::EnvoyProxyStatus;
use portcullis_api::gateway::GatewayStatus;
use portcullis_api::gateway_class::GatewayClassStatus;
use portcullis_api::ingress::IngressStatus;
use portcullis_api::listener_set::ListenerSetStatus;
use portcullis_api::status::{PolicyStatus, RouteStatus};
use portcullis_api::{Diagnostic, ObjectKey};

use crate::base::finding::Finding;
use crate::base::recent::Recent;

/// A status as it would be written, without transition times and without other controllers' entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// The status of a GatewayClass.
    GatewayClass(GatewayClassStatus),
    /// The status of a Gateway.
    Gateway(GatewayStatus),
    /// The status of a ListenerSet.
    ListenerSet(ListenerSetStatus),
    /// The status of a route of any kind or an InferencePool, with an entry for each managed parent.
    Route(RouteStatus),
    /// The status of a policy or an XBackend, with an entry for each managed ancestor.
    Policy(PolicyStatus),
    /// The status of an EnvoyProxy, with an entry for each managed GatewayClass and Gateway that uses it. An entry without
    /// conditions is stale and must be removed.
    EnvoyProxy(EnvoyProxyStatus),
    /// The status of a Backend that a managed Gateway uses.
    Backend(BackendStatus),
    /// The status of an Ingress whose class publishes its addresses.
    Ingress(IngressStatus),
}

/// The status and diagnostics of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) status: Option<Arc<Status>>,
    pub(crate) diagnostics: Arc<[Diagnostic]>,
}

impl Outcome {
    /// The outcome for the object `key`, with a diagnostic for each distinct finding.
    pub(crate) fn new(key: &ObjectKey, status: Option<Status>, findings: &[Finding]) -> Outcome {
        let mut diagnostics: Vec<Diagnostic> = Vec::new();
        for diagnostic in findings.iter().map(|finding| finding.diagnostic(key)) {
            if !diagnostics.contains(&diagnostic) {
                diagnostics.push(diagnostic);
            }
        }

        // `Arc::default` does not allocate, and most objects have no diagnostics.
        let diagnostics = if diagnostics.is_empty() { Arc::default() } else { diagnostics.into() };
        Outcome { status: status.map(intern_status), diagnostics }
    }
}

/// Reuses the allocation of a recent equal status. That saves memory for routes and their policies, of which there can be
/// thousands, mostly with equal statuses. Other kinds are few, and are not interned.
fn intern_status(status: Status) -> Arc<Status> {
    thread_local! {
        static RECENT: Recent<Status> = const { Recent::new() };
    }
    match status {
        Status::Route(_) | Status::Ingress(_) | Status::Policy(_) => {
            RECENT.with(|recent| recent.intern(Arc::new(status)))
        }
        _ => Arc::new(status),
    }
}
