//! The record of a *session*: an L4 connection or a UDP flow. It is the single source of the session's metrics and log lines.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use portcullis_model::{L4Route, Listener};
use portcullis_telemetry::{L4Protocol, SessionEntry, TlsFingerprints};

use super::with_exporter;
use crate::overload::Admission;
use crate::reason::Reason;
use crate::shared::outcomes::OutcomeSource;
use crate::upstream::{ActiveRequest, Cluster, LocalTarget};
use crate::worker::Worker;

/// A connection or flow in progress.
pub(crate) struct SessionRecord {
    pub(crate) started: Instant,
    pub(crate) protocol: L4Protocol,
    pub(crate) client: SocketAddr,
    /// The connection's peer, if a PROXY header named another client.
    pub(crate) peer: Option<Box<SocketAddr>>,
    pub(crate) fingerprints: Option<Arc<TlsFingerprints>>,
    pub(crate) listener: Arc<Listener>,
    /// The SNI name.
    pub(crate) server_name: Option<String>,
    pub(crate) route: Option<Arc<L4Route>>,
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) endpoint: Option<Rc<LocalTarget>>,
    /// Counts the session at its endpoint, if the load balancer needs that.
    pub(crate) active: Option<ActiveRequest>,
    /// The session's share of the process's memory and descriptors.
    pub(crate) admission: Option<Admission>,
    pub(crate) attempts: u32,
    pub(crate) reason: Reason,
    /// Bytes from the client.
    pub(crate) received: u64,
    /// Bytes to the client.
    pub(crate) sent: u64,
}

impl SessionRecord {
    pub(crate) fn new(protocol: L4Protocol, client: SocketAddr, listener: Arc<Listener>) -> SessionRecord {
        SessionRecord {
            started: Instant::now(),
            protocol,
            client,
            peer: None,
            fingerprints: None,
            listener,
            server_name: None,
            route: None,
            cluster: None,
            endpoint: None,
            active: None,
            admission: None,
            attempts: 0,
            reason: Reason::Ok,
            received: 0,
            sent: 0,
        }
    }

    /// Counts and logs the finished session.
    pub(crate) fn end(&self, worker: &Worker) {
        worker.metrics.session(self.protocol, self.reason, self.received, self.sent);
        self.count_for_route(worker);
        if let Some(log) = &worker.shared.access_log {
            log.write_session(&SessionEntry { client_pod: worker.pod_label(), ..self.entry() });
        }
        if !self.listener.access_logs.is_empty() {
            with_exporter(worker, |exporter| worker.shared.logs.write_session(&self.entry(), exporter));
        }
    }

    /// Counts the session's outcome for its Gateway and route.
    fn count_for_route(&self, worker: &Worker) {
        // These endings are normal once the client has been sent something: many servers end a connection with a reset,
        // and a UDP flow can only end by being idle.
        let was_served = self.sent > 0
            && matches!(self.reason, Reason::UpstreamReset | Reason::Idle | Reason::ClientClosed);
        let source = OutcomeSource::Session {
            gateway: self.listener.id.gateway.clone(),
            route: self.route.as_ref().map(|route| route.origin.clone()),
        };
        worker.count_outcome(source, if was_served { Reason::Ok } else { self.reason });
    }

    /// Logs a failure, if the backend caused it.
    pub(crate) fn log_failure(&self, reason: Reason, worker: &Worker) {
        if let Some(cluster) = &self.cluster {
            let target = self.endpoint.as_ref().map(|endpoint| &*endpoint.target);
            cluster.log_failure(target, reason, &worker.shared.options);
        }
    }

    pub(super) fn entry(&self) -> SessionEntry<'_> {
        SessionEntry {
            started: self.started,
            protocol: self.protocol,
            client: self.client,
            client_pod: None,
            peer: self.peer.as_deref().copied().unwrap_or(self.client),
            fingerprints: self.fingerprints.as_deref(),
            listener: &self.listener,
            server_name: self.server_name.as_deref(),
            route: self.route.as_ref().map(|route| &route.origin),
            cluster: self.cluster.as_ref().map(|cluster| &cluster.key),
            endpoint: self.endpoint.as_ref().map(|endpoint| endpoint.target.label.as_str()),
            attempts: self.attempts,
            reason: self.reason,
            received: self.received,
            sent: self.sent,
        }
    }
}
