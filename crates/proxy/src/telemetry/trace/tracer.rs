//! Which requests of a port are traced, and what their spans say.

use std::sync::Arc;
use std::time::Instant;

use portcullis_http1::RequestHead;
use portcullis_model::{FormatString, Listener, Part, Sampler, SpanNames, Tag, Tracing};

use super::Trace;
use super::context::{SpanContext, TRACEPARENT};
use crate::reason::Reason;
use crate::tables::Clusters;
use crate::telemetry::Record;
use crate::telemetry::logs::Values;
use crate::telemetry::logs::format::{ABSENT, filled};
use crate::telemetry::otlp::messages::{KeyValue, Span, Status};
use crate::telemetry::otlp::{Collector, Signal, unix_nanos};
use crate::worker::Worker;

/// `SpanKind`.
const SERVER: i32 = 2;
const CLIENT: i32 = 3;
/// `StatusCode`.
const ERROR: i32 = 2;

/// What every request's span says, by the names that Envoy's have: who looks at traces need not know the engine.
const USUAL: [(&str, &str); 9] = [
    ("guid:x-request-id", "%REQ(X-REQUEST-ID)%"),
    ("http.method", "%REQ(:METHOD)%"),
    ("http.protocol", "%PROTOCOL%"),
    ("http.status_code", "%RESPONSE_CODE%"),
    ("http.url", "%REQ(:SCHEME)%://%REQ(:AUTHORITY)%%REQ(:PATH):256%"),
    ("peer.address", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"),
    ("response_flags", "%RESPONSE_FLAGS%"),
    ("upstream_cluster", "%UPSTREAM_CLUSTER%"),
    ("user_agent", "%REQ(USER-AGENT)%"),
];

/// The tracing of a port.
#[derive(Debug)]
pub(crate) struct Tracer {
    collector: Arc<Collector>,
    wanted: Tracing,
    sampler: Option<Sampler>,
    names: SpanNames,
    attributes: Vec<Attribute>,
}

/// What spans tell under a name: what a format comes to, or else a text.
#[derive(Debug)]
struct Attribute {
    name: Arc<str>,
    format: Option<FormatString>,
    otherwise: Option<Arc<str>>,
}

impl Tracer {
    /// None where nothing is traced.
    pub(crate) fn of(listener: &Listener, clusters: &Clusters) -> Option<Tracer> {
        let wanted = listener.tuning.tracing.clone()?;
        let portcullis_model::Tracer::OpenTelemetry { headers, mut attributes, sampler } =
            wanted.tracer.clone()
        else {
            return None;
        };
        attributes.entry("service.name".into()).or_insert_with(|| Arc::clone(&wanted.service_name));
        let collector =
            Collector::new(Signal::Traces, &wanted.collector, (&headers, attributes), listener, clusters)?;
        let format = |text| FormatString::new(text).ok();
        let usual =
            SpanNames { request: format("ingress")?, attempt: format("router %UPSTREAM_CLUSTER% egress")? };
        let mut tags = wanted.tags.clone();
        for (name, text) in USUAL {
            tags.entry(name.into()).or_insert(Tag::Formatted(format(text)?));
        }
        let attributes = tags.into_iter().map(Attribute::of).collect();
        Some(Tracer {
            collector,
            names: wanted.span_names.clone().unwrap_or(usual),
            wanted,
            sampler,
            attributes,
        })
    }

    /// All that spans ask of a request.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &Part> {
        let formats = self.attributes.iter().flat_map(|attribute| &attribute.format);
        formats.chain([&self.names.request, &self.names.attempt]).flat_map(FormatString::parts)
    }

    /// Goes on with the trace that a request names, or begins one.
    pub(crate) fn begin(&self, head: &RequestHead, lot: impl Fn() -> u64) -> Trace {
        let parent = head.fields.get(TRACEPARENT).and_then(SpanContext::read);
        let trace = parent.map_or_else(|| u128::from(lot()) << 64 | u128::from(lot().max(1)), |it| it.trace);
        let sampled = match (&self.sampler, parent) {
            (Some(sampler), _) => samples(sampler, trace, parent),
            (None, Some(parent)) => parent.sampled,
            (None, None) => {
                let Tracing { client_share, random_share, overall_share, .. } = self.wanted;
                let is_asked = head.fields.get(b"x-client-trace-id").is_some() && client_share.takes(lot());
                (is_asked || random_share.takes(lot())) && overall_share.takes(lot())
            }
        };
        let own = SpanContext { trace, span: lot().max(1), sampled };
        Trace { own, parent: parent.map(|parent| parent.span), attempts: Vec::new() }
    }

    /// Tells the spans of a request that has ended.
    pub(crate) fn tell(&self, trace: &Trace, record: &Record, values: &Values<'_>, worker: &Worker) {
        let now = Instant::now();
        let span = |own: u64, parent: Option<u64>, failure: Option<&str>| Span {
            trace_id: trace.own.trace.to_be_bytes().into(),
            span_id: own.to_be_bytes().into(),
            parent_span_id: parent.map(|parent| parent.to_be_bytes().into()).unwrap_or_default(),
            status: failure.map(|why| Status { message: why.to_owned(), code: ERROR }),
            ..Span::default()
        };
        for attempt in &trace.attempts {
            let told = Span {
                name: filled(&self.names.attempt, values),
                kind: CLIENT,
                start: unix_nanos(attempt.began),
                end: unix_nanos(attempt.ended.unwrap_or(now)),
                attributes: vec![KeyValue::new("upstream_address", &attempt.endpoint.target.label)],
                ..span(attempt.span, Some(trace.own.span), attempt.failure)
            };
            worker.outbox.add(&self.collector, &told);
        }
        let why = if record.reason == Reason::Ok { "" } else { record.reason.as_str() };
        let told = Span {
            name: filled(&self.names.request, values),
            kind: SERVER,
            start: unix_nanos(record.started),
            end: unix_nanos(now),
            attributes: self.attributes.iter().filter_map(|attribute| attribute.told(values)).collect(),
            ..span(trace.own.span, trace.parent, matches!(record.status, 0 | 500..).then_some(why))
        };
        worker.outbox.add(&self.collector, &told);
    }
}

fn samples(sampler: &Sampler, trace: u128, parent: Option<SpanContext>) -> bool {
    match sampler {
        Sampler::AlwaysOn => true,
        // Of an identifier the last seven bytes are those that are random.
        Sampler::ByTraceId(share) => share.takes((trace as u64) << 8),
        Sampler::ByParent(otherwise) => {
            parent.map_or_else(|| samples(otherwise, trace, None), |it| it.sampled)
        }
    }
}

impl Attribute {
    fn of((name, tag): (Arc<str>, Tag)) -> Attribute {
        let (format, otherwise) = match tag {
            Tag::Literal(text) => (None, Some(text)),
            Tag::Environment(variable, text) => {
                (None, Some(std::env::var(&*variable).map_or(text, Arc::from)))
            }
            Tag::Header(header, text) => {
                (FormatString::new(&format!("%REQ({})%", header.as_str())).ok(), Some(text))
            }
            Tag::Formatted(format) => (Some(format), None),
        };
        Attribute { name, format, otherwise }
    }

    /// None where it comes to nothing.
    fn told(&self, values: &Values<'_>) -> Option<KeyValue> {
        let found = self.format.as_ref().map(|format| filled(format, values));
        let found = found.filter(|text| text != ABSENT || self.otherwise.is_none());
        let text = found.or_else(|| self.otherwise.as_deref().map(str::to_owned))?;
        (!text.is_empty()).then(|| KeyValue::new(&self.name, text))
    }
}
