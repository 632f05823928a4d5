//! Copies of the request and response headers that log formats and span tags refer to. They are taken while the heads
//! exist, because lines and spans are written after the request has ended.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use portcullis_http1::{RequestHead, ResponseHead};
use portcullis_model::{AccessLog, Field, FormatString, LogService, LogServiceKind, Operator, Part, Port};

use crate::entry::TlsFingerprints;
use crate::otlp::OpenChannel;
use crate::trace::{SpanContext, Trace, Tracer};

/// What to capture from a port's requests for its listeners' logs and traces.
#[derive(Debug)]
pub struct CapturePlan<C> {
    /// Request header names, sorted.
    request: Box<[Arc<str>]>,
    /// Response header names, sorted.
    response: Box<[Arc<str>]>,
    /// The logs of all listeners, without duplicates.
    logs: Box<[AccessLog]>,
    tracer: Option<Tracer<C>>,
}

impl<C> CapturePlan<C> {
    /// `None` if the port neither logs nor traces. `open` creates the channel to a collector.
    pub fn new(port: &Port, open: OpenChannel<'_, C>) -> Option<Arc<CapturePlan<C>>> {
        let per_listener = port.listeners.iter().map(|listener| &*listener.access_logs);
        let used = per_listener.filter(|logs| logs.iter().any(|log| log.subject.covers_requests()));
        let logs: BTreeSet<&AccessLog> = used.flatten().collect();
        let tracer = port.listeners.first().and_then(|listener| Tracer::new(listener, open));
        let operators = || {
            let exported =
                logs.iter().flat_map(|log| &log.services).flat_map(formats).flat_map(FormatString::parts);
            let parts = logs.iter().flat_map(|log| log.format.parts()).chain(exported);
            parts.chain(tracer.iter().flat_map(Tracer::parts)).filter_map(|part| match part {
                Part::Operator { operator, .. } => Some(operator),
                Part::Literal(_) => None,
            })
        };
        let request = operators().filter_map(|operator| match operator {
            Operator::Request(field) => Some(field),
            _ => None,
        });
        let response = operators().filter_map(|operator| match operator {
            Operator::Response(field) => Some(field),
            _ => None,
        });
        let (request, response) = (names(request), names(response));
        let logs: Box<[AccessLog]> = logs.into_iter().cloned().collect();
        (!logs.is_empty() || tracer.is_some())
            .then(|| Arc::new(CapturePlan { request, response, logs, tracer }))
    }
}

fn formats(service: &LogService) -> Vec<&FormatString> {
    match &service.kind {
        LogServiceKind::OpenTelemetry { body, attributes, .. } => {
            body.iter().chain(attributes.values()).collect()
        }
        LogServiceKind::Requests { .. } | LogServiceKind::Connections => Vec::new(),
    }
}

fn names<'f>(fields: impl Iterator<Item = &'f Field>) -> Box<[Arc<str>]> {
    let names: BTreeSet<&Arc<str>> =
        fields.flat_map(|field| [Some(&field.name), field.otherwise.as_ref()]).flatten().collect();
    names.into_iter().cloned().collect()
}

/// What was captured from one request.
pub struct RequestCapture<C> {
    plan: Arc<CapturePlan<C>>,
    /// All header values, concatenated.
    text: Vec<u8>,
    /// The position of each value in `text`: request headers first, then response headers.
    ranges: Vec<Option<Range<usize>>>,
    server_name: Option<Arc<str>>,
    /// The connection's peer. Without one, the client is logged in its place.
    pub peer: Option<SocketAddr>,
    /// The fingerprints of the TLS handshake.
    pub fingerprints: Option<Arc<TlsFingerprints>>,
    /// The request's spans, if the port has tracing.
    pub trace: Option<Trace>,
}

impl<C> RequestCapture<C> {
    /// An empty capture, for a request that could not be parsed.
    pub fn empty(plan: &Arc<CapturePlan<C>>) -> RequestCapture<C> {
        let ranges = vec![None; plan.request.len() + plan.response.len()];
        RequestCapture {
            plan: Arc::clone(plan),
            text: Vec::new(),
            ranges,
            server_name: None,
            peer: None,
            fingerprints: None,
            trace: None,
        }
    }

    /// Captures a request head and starts its trace. `random` supplies IDs and sampling decisions.
    pub fn new(
        plan: &Arc<CapturePlan<C>>,
        head: &RequestHead,
        scheme: &str,
        server_name: Option<Arc<str>>,
        random: impl Fn() -> u64,
    ) -> RequestCapture<C> {
        let trace = plan.tracer.as_ref().map(|tracer| tracer.begin(head, random));
        let mut capture = RequestCapture { server_name, trace, ..RequestCapture::empty(plan) };
        for (index, name) in plan.request.iter().enumerate() {
            let value = match &**name {
                ":path" => {
                    let query = head.query().into_iter().flat_map(|query| [&b"?"[..], query]);
                    capture.store_parts(index, [head.path()].into_iter().chain(query));
                    continue;
                }
                ":method" => Some(head.method_name()),
                ":authority" | "host" => head.authority(),
                ":scheme" => Some(scheme.as_bytes()),
                name => head.fields.get(name.as_bytes()),
            };
            capture.store(index, value);
        }
        capture
    }

    /// Captures the response head.
    pub fn response(&mut self, head: &ResponseHead) {
        let plan = Arc::clone(&self.plan);
        for (index, name) in plan.response.iter().enumerate() {
            self.store(plan.request.len() + index, head.fields.get(name.as_bytes()));
        }
    }

    fn store(&mut self, index: usize, value: Option<&[u8]>) {
        if let Some(value) = value {
            self.store_parts(index, [value]);
        }
    }

    fn store_parts<'v>(&mut self, index: usize, parts: impl IntoIterator<Item = &'v [u8]>) {
        let start = self.text.len();
        parts.into_iter().for_each(|part| self.text.extend_from_slice(part));
        if let Some(range) = self.ranges.get_mut(index) {
            *range = Some(start..self.text.len());
        }
    }

    /// The tracer and the trace, if the request is sampled.
    pub(crate) fn sampled(&self) -> Option<(&Tracer<C>, &Trace)> {
        self.plan.tracer.as_ref().zip(self.trace.as_ref().filter(|trace| trace.server_span.sampled))
    }

    /// The logs of all listeners of the port.
    pub(crate) fn port_logs(&self) -> &[AccessLog] {
        &self.plan.logs
    }

    pub(crate) fn values(&self) -> CapturedValues<'_> {
        CapturedValues {
            request: &self.plan.request,
            response: &self.plan.response,
            text: &self.text,
            ranges: &self.ranges,
            server_name: self.server_name.as_deref(),
            peer: self.peer,
            fingerprints: self.fingerprints.as_deref(),
            span: self.trace.as_ref().map(|trace| trace.server_span),
        }
    }
}

/// Read access to a [`RequestCapture`], for format operators.
pub(crate) struct CapturedValues<'c> {
    request: &'c [Arc<str>],
    response: &'c [Arc<str>],
    text: &'c [u8],
    ranges: &'c [Option<Range<usize>>],
    pub(crate) server_name: Option<&'c str>,
    pub(crate) peer: Option<SocketAddr>,
    pub(crate) fingerprints: Option<&'c TlsFingerprints>,
    pub(crate) span: Option<SpanContext>,
}

impl CapturedValues<'_> {
    /// A request header, or its fallback.
    pub(crate) fn request_header(&self, field: &Field) -> Option<&[u8]> {
        self.header(field, |name| self.request.binary_search(name).ok())
    }

    /// A response header, or its fallback.
    pub(crate) fn response_header(&self, field: &Field) -> Option<&[u8]> {
        self.header(field, |name| Some(self.request.len() + self.response.binary_search(name).ok()?))
    }

    fn header(&self, field: &Field, index: impl Fn(&Arc<str>) -> Option<usize>) -> Option<&[u8]> {
        let value = |name: &Arc<str>| self.text.get(self.ranges.get(index(name)?)?.clone()?);
        value(&field.name).or_else(|| field.otherwise.as_ref().and_then(value))
    }
}
