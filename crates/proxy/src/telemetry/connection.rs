//! The line of an HTTP connection in the access logs of type `Listener`.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_telemetry::L4Protocol;

use super::{SessionRecord, with_exporter};
use crate::exchange::Client;
use crate::reason::Reason;
use crate::tables::ServedPort;
use crate::worker::Worker;

/// The line is written when the connection and its last request have dropped this.
pub(crate) struct ConnectionLog {
    worker: Rc<Worker>,
    record: RefCell<Option<SessionRecord>>,
}

impl ConnectionLog {
    /// `None` unless the port has such a log. The connection belongs to its first listener until SNI selects another.
    pub(crate) fn start(
        worker: &Rc<Worker>,
        served: &ServedPort,
        client: &Client,
    ) -> Option<Rc<ConnectionLog>> {
        served.logs.as_ref().filter(|logs| logs.logs_connections())?;
        let listener = Arc::new(served.first_listener()?.without_routes());
        let record = SessionRecord::of_connection(L4Protocol::Tcp, client, listener);
        let log = ConnectionLog { worker: Rc::clone(worker), record: RefCell::new(Some(record)) };
        log.on_handshake(client);
        Some(Rc::new(log))
    }

    /// Records what the TLS handshake has told about the client, if there has been one.
    pub(crate) fn on_handshake(&self, client: &Client) {
        if let (Some(record), Some(listener)) = (&mut *self.record.borrow_mut(), &client.tls_listener) {
            (record.protocol, record.listener) = (L4Protocol::Tls, Arc::clone(listener));
            record.server_name = client.server_name.as_deref().map(str::to_owned);
            record.fingerprints.clone_from(&client.fingerprints);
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
        self.record.borrow_mut().iter_mut().for_each(|record| record.reason = reason);
    }

    /// Writes no line, because an L4 listener writes its own.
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
