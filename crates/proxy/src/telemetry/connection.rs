//! The line of an HTTP connection in the access logs of type `Listener`.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::Listener;
use portcullis_telemetry::{L4Protocol, TlsFingerprints};

use super::{SessionRecord, with_exporter};
use crate::reason::Reason;
use crate::worker::Worker;

/// Writes a connection's log line when it is dropped, which is when the connection and its last request have ended.
pub(crate) struct ConnectionLog {
    worker: Rc<Worker>,
    record: RefCell<Option<SessionRecord>>,
}

impl ConnectionLog {
    pub(crate) fn new(worker: &Rc<Worker>, record: SessionRecord) -> ConnectionLog {
        ConnectionLog { worker: Rc::clone(worker), record: RefCell::new(Some(record)) }
    }

    /// Records what a TLS handshake has told about the client.
    pub(crate) fn on_handshake(
        &self,
        listener: &Arc<Listener>,
        server_name: Option<&str>,
        fingerprints: Option<&Arc<TlsFingerprints>>,
    ) {
        if let Some(record) = &mut *self.record.borrow_mut() {
            record.protocol = L4Protocol::Tls;
            record.listener = Arc::clone(listener);
            record.server_name = server_name.map(str::to_owned);
            record.fingerprints = fingerprints.cloned();
        }
    }

    /// Adds the body bytes of a request and its response.
    pub(super) fn on_request(&self, received: u64, sent: u64) {
        if let Some(record) = &mut *self.record.borrow_mut() {
            record.received += received;
            record.sent += sent;
        }
    }

    /// Records why the connection was closed before its first request.
    pub(crate) fn on_failure(&self, reason: Reason) {
        if let Some(record) = &mut *self.record.borrow_mut() {
            record.reason = reason;
        }
    }

    /// Cancels the log line. This is for a connection that turns out to belong to an L4 listener, which logs it itself.
    pub(crate) fn cancel(&self) {
        self.record.take();
    }
}

impl Drop for ConnectionLog {
    fn drop(&mut self) {
        if let Some(record) = self.record.take() {
            with_exporter(&self.worker, |exporter| {
                self.worker.shared.logs.write_connection(&record.entry(), exporter);
            });
        }
    }
}
