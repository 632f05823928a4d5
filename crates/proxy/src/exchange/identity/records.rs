//! What logs and traces record about a client.

use std::rc::Rc;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::Listener;
use portcullis_telemetry::{L4Protocol, RequestCapture};

use super::Client;
use crate::tables::{PortLogs, ServedPort};
use crate::telemetry::{ConnectionLog, LogContext, SessionRecord};
use crate::worker::Worker;

impl Client {
    /// A log record for the client's TCP connection.
    pub(crate) fn session_record(&self, protocol: L4Protocol, listener: Arc<Listener>) -> SessionRecord {
        SessionRecord {
            peer: (self.peer != self.address).then(|| Box::new(self.peer)),
            fingerprints: self.fingerprints.clone(),
            ..SessionRecord::new(protocol, self.address, listener)
        }
    }

    /// Starts the connection's entry in the port's connection logs, if the port has any. An entry needs a listener, and
    /// none has been chosen yet. So it names the port's first listener, until SNI selects another.
    pub(crate) fn start_log(&mut self, worker: &Rc<Worker>, port: &ServedPort) {
        if port.logs.as_ref().is_some_and(|logs| logs.logs_connections())
            && let Some(listener) = port.first_listener()
        {
            let record = self.session_record(L4Protocol::Tcp, Arc::new(listener.without_routes()));
            self.log = Some(Rc::new(ConnectionLog::new(worker, record)));
            self.log_handshake();
        }
    }

    /// Adds the TLS handshake, if there has been one, to the connection's log entry.
    pub(crate) fn log_handshake(&self) {
        if let (Some(log), Some(listener)) = (&self.log, &self.tls_listener) {
            log.on_handshake(listener, self.server_name.as_deref(), self.fingerprints.as_ref());
        }
    }

    /// Captures the headers of one of the client's requests for the logs, and starts its trace.
    pub(crate) fn log_context(
        &self,
        logs: &Arc<PortLogs>,
        head: &mut RequestHead,
        worker: &Worker,
    ) -> LogContext {
        let server_name = self.server_name.clone();
        let mut capture =
            RequestCapture::new(logs, head, self.scheme.as_str(), server_name, || worker.random());
        capture.peer = Some(self.peer);
        capture.fingerprints.clone_from(&self.fingerprints);
        capture.destination = Some(self.destination);
        capture.on_tls(|| self.tls_names());
        LogContext { capture, connection: self.log.clone() }
    }
}
