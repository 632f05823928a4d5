//! Copies of the request and response headers that log formats, log conditions and span tags refer to.
//!
//! Log lines and spans are written after the request has ended, when its headers are gone. So the needed headers are
//! *captured* (copied) beforehand. A `CapturePlan` lists them for a port, and each request gets a `RequestCapture`.

mod pseudo_headers;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use portcullis_http1::{RequestHead, ResponseHead};
use portcullis_model::{
    AccessLog, Field, FormatString, LogService, LogServiceKind, LogSubject, Operator, Part, Port,
    SecretParameters,
};

use crate::access_log::conditions::header_operators;
use crate::entry::TlsFingerprints;
use crate::in_flight::request_header;
use crate::otlp::OpenChannel;
use crate::trace::{RuleTrace, RuleTracer, SpanContext, Trace, Tracer};

/// What to capture from a port's requests for its listeners' logs and traces. `C` is the type of the channel to an
/// OTLP collector.
#[derive(Debug)]
pub struct CapturePlan<C> {
    /// Request header names, sorted.
    request: Box<[Arc<str>]>,
    /// Response header names, sorted.
    response: Box<[Arc<str>]>,
    /// Whether `request` has any of the [`pseudo_headers`]. If not, requests skip the work of collecting their values.
    has_pseudo_headers: bool,
    /// The logs of all listeners, without duplicates.
    logs: Box<[AccessLog]>,
    tracer: Option<Tracer<C>>,
}

impl<C> CapturePlan<C> {
    /// The plan for `port`. `None` if the port neither logs nor traces. `open` creates the channel to a collector.
    pub fn new(port: &Port, open: OpenChannel<'_, C>) -> Option<Arc<CapturePlan<C>>> {
        let logs: BTreeSet<&AccessLog> =
            port.listeners.iter().flat_map(|listener| &*listener.access_logs).collect();

        // The listeners of a port have the same tracing settings, so those of the first apply.
        let tracer = port.listeners.first().and_then(|listener| Tracer::new(listener, open));
        if logs.is_empty() && tracer.is_none() {
            return None;
        }

        // Operators appear in the formats of files and collectors, in span tags, and in the conditions of logs.
        let mut parts: Vec<&Part> = Vec::new();
        for log in &logs {
            parts.extend(log.format.parts());
            parts.extend(log.services.iter().flat_map(exported_formats).flat_map(FormatString::parts));
        }
        if let Some(tracer) = &tracer {
            parts.extend(tracer.parts());
        }
        let condition_operators: Vec<Operator> = logs.iter().copied().flat_map(header_operators).collect();
        let operators: Vec<_> =
            parts.into_iter().filter_map(as_operator).chain(&condition_operators).collect();
        let header_plan = CapturePlan::for_operators(&operators);

        let logs = logs.into_iter().cloned().collect();
        Some(Arc::new(CapturePlan { logs, tracer, ..header_plan }))
    }

    /// A plan that only captures the headers that these parts refer to.
    pub(crate) fn for_parts(parts: &[&Part]) -> CapturePlan<C> {
        CapturePlan::for_operators(&parts.iter().copied().filter_map(as_operator).collect::<Vec<_>>())
    }

    /// Whether any listener of the port has a log of connections.
    pub fn logs_connections(&self) -> bool {
        self.logs.iter().any(|log| log.subject == LogSubject::Connections)
    }

    /// The position of a request header in the plan. `None` if it is not captured.
    fn request_index(&self, name: &str) -> Option<usize> {
        self.request.binary_search_by(|planned| (**planned).cmp(name)).ok()
    }

    /// A plan without logs or a tracer, which captures the headers that these operators refer to.
    fn for_operators(operators: &[&Operator]) -> CapturePlan<C> {
        let request_fields = operators.iter().filter_map(|operator| match operator {
            Operator::Request(field) => Some(field),
            _ => None,
        });
        let response_fields = operators.iter().filter_map(|operator| match operator {
            Operator::Response(field) => Some(field),
            _ => None,
        });

        let request = sorted_header_names(request_fields);
        let has_pseudo_headers = request.iter().any(|name| pseudo_headers::NAMES.contains(&&**name));
        CapturePlan {
            request,
            has_pseudo_headers,
            response: sorted_header_names(response_fields),
            logs: Box::default(),
            tracer: None,
        }
    }
}

fn as_operator(part: &Part) -> Option<&Operator> {
    match part {
        Part::Operator { operator, .. } => Some(operator),
        Part::Literal(_) => None,
    }
}

/// The format strings of the records that are sent to a log service.
fn exported_formats(service: &LogService) -> Vec<&FormatString> {
    match &service.kind {
        LogServiceKind::OpenTelemetry { body, attributes, .. } => {
            body.iter().chain(attributes.values()).collect()
        }
        LogServiceKind::Requests { .. } | LogServiceKind::Connections => Vec::new(),
    }
}

/// The names of the headers that `fields` read, including their fallbacks, sorted and without duplicates.
fn sorted_header_names<'f>(fields: impl Iterator<Item = &'f Field>) -> Box<[Arc<str>]> {
    let mut names = BTreeSet::new();
    for field in fields {
        names.insert(&field.name);
        if let Some(fallback) = &field.otherwise {
            names.insert(fallback);
        }
    }
    names.into_iter().cloned().collect()
}

/// What was captured from one request.
pub struct RequestCapture<C> {
    plan: Arc<CapturePlan<C>>,
    /// All header values, concatenated.
    text: Vec<u8>,
    /// The position in `text` of each header of the plan, in the plan's order: request headers first, then response headers.
    /// `None` for an absent header.
    ranges: Vec<Option<Range<usize>>>,
    server_name: Option<Arc<str>>,
    /// When the last attempt began, if its times are logged.
    attempt_started: Option<Instant>,
    /// The connection's peer, which may be a proxy in front of the client. If it is not set, logs show the client's address.
    pub peer: Option<SocketAddr>,
    /// The address that the client connected to.
    pub destination: Option<SocketAddr>,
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
            attempt_started: None,
            peer: None,
            destination: None,
            fingerprints: None,
            trace: None,
        }
    }

    /// Captures a request head and starts its trace. `random` supplies IDs and sampling decisions.
    pub fn new(
        plan: &Arc<CapturePlan<C>>,
        head: &mut RequestHead,
        scheme: &str,
        server_name: Option<Arc<str>>,
        random: impl Fn() -> u64,
    ) -> RequestCapture<C> {
        let trace = plan.tracer.as_ref().map(|tracer| tracer.begin(head, random));
        let mut capture = RequestCapture { server_name, trace, ..RequestCapture::empty(plan) };
        for (index, name) in plan.request.iter().enumerate() {
            capture.store(index, request_header(head, scheme, name).as_deref());
        }
        capture.store_trace_ids();
        capture
    }

    /// Applies the tracing overrides of the matched rule, if the port has tracing.
    pub fn apply_rule(
        &mut self,
        rule: &Arc<RuleTracer>,
        head: &mut RequestHead,
        scheme: &str,
        random: &dyn Fn() -> u64,
    ) {
        let (Some(tracer), Some(trace)) = (&self.plan.tracer, &mut self.trace) else { return };
        tracer.resample(trace, rule, head, random);

        // The rule's tags may read other headers than the port's plan, so a sampled request gets a second capture.
        trace.rule = if trace.server_span.sampled {
            let mut capture = RequestCapture::new(&rule.plan, head, scheme, self.server_name.clone(), random);
            capture.peer = self.peer;
            capture.fingerprints.clone_from(&self.fingerprints);
            Some(Box::new(RuleTrace { tracer: Arc::clone(rule), capture }))
        } else {
            None
        };

        // The request ID encodes the sampling decision. That decision may just have changed, so the ID is captured again.
        self.store_named("x-request-id", head.fields.get(b"x-request-id"));
    }

    /// Cuts the captured query off at the first credential, such as an API key, so that it is not logged.
    pub fn redact(&mut self, secrets: &SecretParameters) {
        self.truncate(":path", |target| secrets.loggable_length(target));
        self.truncate(":query", |query| {
            // `loggable_length` expects a request target, so a `?` is put before the query, and subtracted from the result.
            let target = [b"?", query].concat();
            secrets.loggable_length(&target).saturating_sub(1)
        });
        if let Some(rule) = self.trace.as_mut().and_then(|trace| trace.rule.as_mut()) {
            rule.capture.redact(secrets);
        }
    }

    /// Shortens a captured request header to the length that `new_length` computes from its value.
    fn truncate(&mut self, header: &str, new_length: impl FnOnce(&[u8]) -> usize) {
        let Some(index) = self.plan.request_index(header) else { return };
        let Some(Some(range)) = self.ranges.get_mut(index) else { return };
        let value = self.text.get(range.clone()).unwrap_or_default();
        range.end = range.start + new_length(value);
    }

    /// Replaces a request header in the second capture, which `apply_rule` made for the matched rule's spans. That capture
    /// may be taken after filters have run, and may then hold a credential that a filter has set and that must be hidden.
    pub fn replace_for_rule(&mut self, name: &str, value: &[u8]) {
        if let Some(rule) = self.trace.as_mut().and_then(|trace| trace.rule.as_mut()) {
            rule.capture.store_named(name, Some(value));
        }
    }

    /// Captures the response head.
    pub fn response(&mut self, head: &ResponseHead) {
        for index in 0..self.plan.response.len() {
            let value = self.plan.response.get(index).and_then(|name| head.fields.get(name.as_bytes()));
            self.store(self.plan.request.len() + index, value);
        }
        if let Some(rule) = self.trace.as_mut().and_then(|trace| trace.rule.as_mut()) {
            rule.capture.response(head);
        }
    }

    /// Stores a request header, if the plan has it.
    fn store_named(&mut self, name: &str, value: Option<&[u8]>) {
        if let Some(index) = self.plan.request_index(name) {
            self.store(index, value);
        }
    }

    /// Stores the value of the plan's header at `index`. Without a value, what was stored before stays.
    fn store(&mut self, index: usize, value: Option<&[u8]>) {
        if let (Some(range), Some(value)) = (self.ranges.get_mut(index), value) {
            *range = Some(self.text.len()..self.text.len() + value.len());
            self.text.extend_from_slice(value);
        }
    }

    /// The tracer and the trace, if the request is sampled.
    pub(crate) fn sampled(&self) -> Option<(&Tracer<C>, &Trace)> {
        let tracer = self.plan.tracer.as_ref()?;
        let trace = self.trace.as_ref()?;
        trace.server_span.sampled.then_some((tracer, trace))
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
            destination: self.destination,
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
    pub(crate) destination: Option<SocketAddr>,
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
        self.header(field, |name| {
            let position = self.response.binary_search(name).ok()?;
            Some(self.request.len() + position)
        })
    }

    /// The value of a header, or of its fallback. `index_of` gives the index of a name in `ranges`.
    fn header(&self, field: &Field, index_of: impl Fn(&Arc<str>) -> Option<usize>) -> Option<&[u8]> {
        let value = |name: &Arc<str>| {
            let range = self.ranges.get(index_of(name)?)?.clone()?;
            self.text.get(range)
        };
        value(&field.name).or_else(|| field.otherwise.as_ref().and_then(value))
    }
}
