//! Facts about a request's connections and trace that the log format of ingress-nginx has, but that no header carries.
//!
//! We make up a *pseudo-header* name for each, starting with a colon. Log formats can then refer to these facts, and the
//! capture can store them, in the same way as request headers.

use std::time::Instant;

use super::RequestCapture;

const TLS_VERSION: &str = ":tls-version";
const TLS_CIPHER: &str = ":tls-cipher";
const CONNECT_TIME: &str = ":upstream-connect-time";
const HEADER_TIME: &str = ":upstream-header-time";
const TRACE_ID: &str = ":trace-id";
const SPAN_ID: &str = ":span-id";

pub(super) const NAMES: [&str; 6] = [TLS_VERSION, TLS_CIPHER, CONNECT_TIME, HEADER_TIME, TRACE_ID, SPAN_ID];

impl<C> RequestCapture<C> {
    /// Records the client's TLS version and cipher suite. `names` returns the version and then the cipher suite, as OpenSSL
    /// writes them. It is called only if the port logs any pseudo-header.
    pub fn on_tls(&mut self, names: impl FnOnce() -> [Option<&'static str>; 2]) {
        if self.plan.has_pseudo_headers {
            for (name, value) in [TLS_VERSION, TLS_CIPHER].into_iter().zip(names()) {
                self.store_named(name, value.map(str::as_bytes));
            }
        }
    }

    /// Records the IDs of the request's trace and span, if it has those. Only the IDs that are logged are formatted.
    pub(super) fn store_trace_ids(&mut self) {
        if self.plan.has_pseudo_headers
            && let Some(context) = self.trace.as_ref().map(|trace| trace.server_span)
        {
            if let Some(index) = self.plan.request_index(TRACE_ID) {
                self.store(index, Some(format!("{:032x}", context.trace).as_bytes()));
            }
            if let Some(index) = self.plan.request_index(SPAN_ID) {
                self.store(index, Some(format!("{:016x}", context.span).as_bytes()));
            }
        }
    }

    /// Starts the clock of an attempt to reach the backend. The clock is read only if the port logs any pseudo-header.
    pub fn on_attempt(&mut self) {
        self.attempt_started = self.plan.has_pseudo_headers.then(Instant::now);
    }

    /// Records that the attempt has its connection.
    pub fn on_connected(&mut self) {
        self.store_elapsed(CONNECT_TIME);
    }

    /// Records that the attempt has its response head.
    pub fn on_upstream_head(&mut self) {
        self.store_elapsed(HEADER_TIME);
    }

    /// Stores the time since the attempt began, in seconds with three decimals, as nginx writes times.
    fn store_elapsed(&mut self, name: &str) {
        if let Some(started) = self.attempt_started {
            self.store_named(name, Some(format!("{:.3}", started.elapsed().as_secs_f64()).as_bytes()));
        }
    }
}
