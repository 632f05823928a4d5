//! What is said about an object.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

use portcullis_api::envoy_proxy::EnvoyProxyStatus;
use portcullis_api::gateway::GatewayStatus;
use portcullis_api::gateway_class::GatewayClassStatus;
use portcullis_api::listener_set::ListenerSetStatus;
use portcullis_api::status::{PolicyStatus, RouteStatus};
use portcullis_api::{Diagnostic, ObjectKey};

use crate::finding::Finding;

/// A status as it would be written, without transition times and without other controllers' entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// Of a GatewayClass.
    GatewayClass(GatewayClassStatus),
    /// Of a Gateway.
    Gateway(GatewayStatus),
    /// Of a ListenerSet.
    ListenerSet(ListenerSetStatus),
    /// Of a route of any kind: an entry for each parent of ours.
    Route(RouteStatus),
    /// Of a policy: an entry for each Gateway of ours that it concerns.
    Policy(PolicyStatus),
    /// Of an EnvoyProxy: an entry for each GatewayClass and Gateway of ours that uses it. One without conditions is
    /// of what does so no longer, and is to go.
    EnvoyProxy(EnvoyProxyStatus),
}

/// What is said about an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) status: Option<Arc<Status>>,
    pub(crate) diagnostics: Arc<[Diagnostic]>,
}

impl Outcome {
    pub(crate) fn new(key: &ObjectKey, status: Option<Status>, findings: &[Finding]) -> Outcome {
        let mut diagnostics: Vec<Diagnostic> = Vec::new();
        for diagnostic in findings.iter().map(|finding| finding.diagnostic(key)) {
            if !diagnostics.contains(&diagnostic) {
                diagnostics.push(diagnostic);
            }
        }
        let diagnostics = if diagnostics.is_empty() { Arc::default() } else { diagnostics.into() };
        Outcome { status: status.map(shared), diagnostics }
    }
}

/// The status, in the memory of an equal one if that was lately made: what is said of the routes of a parent is mostly the same.
fn shared(status: Status) -> Arc<Status> {
    const REMEMBERED: usize = 8;
    thread_local! {
        static RECENT: RefCell<VecDeque<Arc<Status>>> = const { RefCell::new(VecDeque::new()) };
    }
    if !matches!(status, Status::Route(_)) {
        return Arc::new(status);
    }
    RECENT.with_borrow_mut(|recent| {
        recent.iter().find(|known| ***known == status).cloned().unwrap_or_else(|| {
            let status = Arc::new(status);
            recent.push_front(Arc::clone(&status));
            recent.truncate(REMEMBERED);
            status
        })
    })
}
