//! What is known of a request when it ends: the one source of its metrics, its log line and its debug header.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use portcullis_http1::{RequestHead, ResponseHead, Version};
use portcullis_model::Listener;
use portcullis_routing::{Entry, Scheme};
use portcullis_telemetry::{RequestCapture, RequestEntry, RequestSummary, Trace, WorkerMetrics};

use super::with_exporter;
use crate::exchange::Client;
use crate::reason::Reason;
use crate::tables::{CompiledRule, ExportChannel, PortLogs, ServedPort};
use crate::upstream::{Cluster, LocalTarget};
use crate::worker::Worker;

/// A request under way.
pub(crate) struct Record {
    pub(crate) started: Instant,
    pub(crate) client: SocketAddr,
    pub(crate) version: Version,
    pub(crate) request_id: Vec<u8>,
    /// Method, authority and path as received; kept only if requests are logged.
    pub(crate) summary: Option<RequestSummary>,
    pub(crate) listener: Option<Arc<Listener>>,
    pub(crate) rule: Option<Arc<Entry<CompiledRule>>>,
    pub(crate) endpoint: Option<Rc<LocalTarget>>,
    pub(crate) attempts: u32,
    /// 0 until an answer has begun.
    pub(crate) status: u16,
    pub(crate) reason: Reason,
    /// Bytes of the request's body.
    pub(crate) received: u64,
    /// Bytes of the answer's body.
    pub(crate) sent: u64,
    /// What the listeners' logs say beside this; only where there are any.
    pub(crate) seen: Option<Box<Seen>>,
    /// The client, which is trusted, asked how its request was handled.
    pub(crate) explain: bool,
}

/// What the listeners' access logs and traces need beyond the record itself.
pub(crate) struct Seen {
    capture: RequestCapture<ExportChannel>,
    pub(crate) cluster: Option<Arc<Cluster>>,
}

impl Seen {
    /// Captures the request headers and starts the trace.
    pub(crate) fn of(plan: &Arc<PortLogs>, head: &RequestHead, client: &Client, worker: &Worker) -> Seen {
        let scheme = match client.scheme {
            Scheme::Http => "http",
            Scheme::Https => "https",
        };
        let capture = RequestCapture::new(plan, head, scheme, client.server_name.clone(), || worker.random());
        Seen { capture, cluster: None }
    }
}

impl Record {
    pub(crate) fn new(client: SocketAddr, version: Version) -> Record {
        Record {
            started: Instant::now(),
            client,
            version,
            request_id: Vec::new(),
            summary: None,
            listener: None,
            rule: None,
            endpoint: None,
            attempts: 0,
            status: 0,
            reason: Reason::Ok,
            received: 0,
            sent: 0,
            seen: None,
            explain: false,
        }
    }

    /// Counts the request.
    pub(crate) fn count(&self, metrics: &WorkerMetrics) {
        metrics.request(self.status, self.version, self.reason, self.started.elapsed());
        metrics.bytes_received.add(self.received);
        metrics.bytes_sent.add(self.sent);
    }

    /// The request could not be read, at this port.
    pub(crate) fn unread(&mut self, served: Option<&Arc<ServedPort>>) {
        let logs = served.and_then(|served| served.logs.as_ref());
        self.seen = logs.map(|logs| Box::new(Seen { capture: RequestCapture::empty(logs), cluster: None }));
    }

    /// Notes the head of the answer.
    pub(crate) fn answered(&mut self, head: &ResponseHead) {
        self.status = head.status();
        if let Some(seen) = &mut self.seen {
            seen.capture.response(head);
        }
    }

    /// Its trace, where requests have one.
    pub(crate) fn trace(&mut self) -> Option<&mut Trace> {
        self.seen.as_mut()?.capture.trace.as_mut()
    }

    /// Writes its lines into the access logs, and tells its spans.
    pub(crate) fn log(&self, worker: &Worker) {
        if let Some(log) = &worker.shared.access_log {
            log.write(&self.entry());
        }
        if let Some(seen) = &self.seen {
            with_exporter(worker, |exporter| {
                worker.shared.logs.write(&self.entry(), &seen.capture, exporter)
            });
        }
    }

    fn entry(&self) -> RequestEntry<'_> {
        RequestEntry {
            started: self.started,
            client: self.client,
            version: self.version,
            request_id: &self.request_id,
            summary: self.summary.as_ref(),
            listener: self.listener.as_deref(),
            route: self.rule.as_ref().map(|entry| &entry.route().origin),
            rule: self.rule.as_ref().map(|entry| &entry.rule().id),
            cluster: self.seen.as_ref().and_then(|seen| seen.cluster.as_ref()).map(|cluster| &cluster.key),
            endpoint: self.endpoint.as_ref().map(|endpoint| endpoint.target.label.as_str()),
            attempts: self.attempts,
            status: self.status,
            reason: self.reason,
            received: self.received,
            sent: self.sent,
        }
    }

    /// Whether lines are to be written about it.
    pub(crate) fn is_logged(&self) -> bool {
        self.summary.is_some() || self.seen.is_some()
    }

    fn listener(&self) -> String {
        self.listener.as_ref().map_or_else(|| "-".into(), |listener| listener.id.to_string())
    }

    fn route(&self) -> String {
        self.rule.as_ref().map_or_else(|| "-".into(), |entry| entry.route().origin.to_string())
    }

    fn rule(&self) -> Option<usize> {
        self.rule.as_ref().map(|entry| entry.rule().id.index)
    }

    pub(crate) fn endpoint(&self) -> &str {
        self.endpoint.as_ref().map_or("-", |endpoint| &endpoint.target.label)
    }

    /// How the request was handled, as the debug header says it.
    pub(crate) fn explanation(&self) -> String {
        let rule = self.rule().map_or_else(|| "-".to_owned(), |rule| rule.to_string());
        let id = String::from_utf8_lossy(&self.request_id);
        let (endpoint, attempts, reason) = (self.endpoint(), self.attempts, self.reason.as_str());
        format!(
            "listener={}; route={}; rule={rule}; endpoint={endpoint}; attempts={attempts}; reason={reason}; \
             request_id={id}",
            self.listener(),
            self.route(),
        )
    }
}
