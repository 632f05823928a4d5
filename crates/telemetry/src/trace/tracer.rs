//! OpenTelemetry tracing: decides which requests are sampled, and builds their spans for export.
//!
//! As in Envoy, the decision can be written into `x-request-id` (the ID is then *marked*) and read from it, so that
//! all proxies on a request's path agree. `RequestIdUse::packs` enables the writing, and `RequestIdUse::samples` the
//! reading.
//!
//! A *share* is a sampling fraction, and Envoy has three. The *client* share applies to requests that ask for a trace
//! with `x-client-trace-id`. The *random* share picks among all requests. The *overall* share then limits all the
//! requests that were picked.

use std::sync::Arc;
use std::time::Instant;

use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use opentelemetry_proto::tonic::trace::v1::{Span, Status};
use portcullis_http1::RequestHead;
use portcullis_model::{
    FormatString, Listener, Part, Reason, RequestIdUse, RuleTracing, Sampler, SpanNames, Tag, Tracing,
};

use super::context::{SpanContext, TRACEPARENT};
use super::request_id::{CLIENT_TRACE_ID, TraceableId};
use super::{RuleTracer, Trace};
use crate::access_log::Values;
use crate::access_log::format::{ABSENT, ExpansionBudget, render};
use crate::entry::RequestEntry;
use crate::otlp::{Collector, EXPORT_TRACES, ExportQueue, ExportTarget, OpenChannel, attribute, unix_nanos};

/// The attributes of every server span. They have Envoy's names, so that traces look the same on both engines.
const DEFAULT_TAGS: [(&str, &str); 9] = [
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

/// The tracing configuration of a port. `C` is the type of the channel to an OTLP collector.
#[derive(Debug)]
pub(crate) struct Tracer<C> {
    collector: Arc<Collector<C>>,
    config: Tracing,
    sampler: Option<Sampler>,
    /// Whether the sampling decision is written into `x-request-id`, and whether it is read from there.
    request_id: RequestIdUse,
    names: SpanNames,
    attributes: Vec<Attribute>,
}

/// A span attribute. Its value is `format` as rendered for a request, or `fallback` if the request lacks that value.
/// Without a `format`, the value is always `fallback`.
#[derive(Debug)]
pub(super) struct Attribute {
    name: Arc<str>,
    pub(super) format: Option<FormatString>,
    fallback: Option<Arc<str>>,
}

impl<C> Tracer<C> {
    /// The tracer of a listener. `None` if tracing is off, is not OpenTelemetry, or has an unusable collector.
    pub(crate) fn new(listener: &Listener, open: OpenChannel<'_, C>) -> Option<Tracer<C>> {
        let config = listener.tuning.tracing.clone()?;
        let portcullis_model::Tracer::OpenTelemetry { headers, mut attributes, sampler } =
            config.tracer.clone()
        else {
            return None;
        };

        attributes.entry("service.name".into()).or_insert_with(|| Arc::clone(&config.service_name));
        let target =
            ExportTarget { path: EXPORT_TRACES, cluster: &config.collector, headers: &headers, listener };
        let collector = Collector::new(&target, attributes, open)?;

        let parse_format = |text| FormatString::new(text).ok();
        let default_names = SpanNames {
            request: parse_format("ingress")?,
            attempt: parse_format("router %UPSTREAM_CLUSTER% egress")?,
        };
        let mut tags = config.tags.clone();
        for (name, text) in DEFAULT_TAGS {
            tags.entry(name.into()).or_insert(Tag::Formatted(parse_format(text)?));
        }
        let attributes = tags.into_iter().map(Attribute::from_tag).collect();

        Some(Tracer {
            collector,
            names: config.span_names.clone().unwrap_or(default_names),
            config,
            sampler,
            request_id: listener.tuning.request_id,
            attributes,
        })
    }

    /// The parts of all formats that spans use. They determine what must be captured from each request.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &Part> {
        let formats = self.attributes.iter().flat_map(|attribute| &attribute.format);
        formats.chain([&self.names.request, &self.names.attempt]).flat_map(FormatString::parts)
    }

    /// Continues the request's trace, or starts a new one. It may mark the request's ID as traced.
    pub(crate) fn begin(&self, head: &mut RequestHead, random: impl Fn() -> u64) -> Trace {
        let parent = head.fields.get(TRACEPARENT).and_then(SpanContext::read);
        let trace_id = match parent {
            Some(parent) => parent.trace,
            None => u128::from(random()) << 64 | u128::from(random().max(1)), // an ID must not be zero
        };
        let request_id = TraceableId::from_head(head);

        // A configured sampler decides first, then the client's `traceparent`, and otherwise the listener's shares. The
        // route rule is not known yet.
        let sampled = match (&self.sampler, parent) {
            (Some(sampler), _) => samples(sampler, trace_id, parent),
            (None, Some(parent)) => parent.sampled,
            (None, None) => self.samples_by_share(None, request_id, head, &random),
        };

        let server_span = SpanContext { trace: trace_id, span: random().max(1), sampled };
        let parent = parent.map(|parent| parent.span);
        let trace = Trace { server_span, parent, request_id, attempts: Vec::new(), rule: None };
        self.mark_request_id(&trace, head);
        trace
    }

    /// Writes the sampling decision into `x-request-id`, if the listener asks for that.
    fn mark_request_id(&self, trace: &Trace, head: &mut RequestHead) {
        if self.request_id.packs
            && let Some(id) = trace.request_id
        {
            id.write(trace.server_span.sampled, head);
        }
    }

    /// Decides again whether a trace is sampled, now that the route rule is known and may have shares of its own. As
    /// in `begin`, shares do not apply if there is a configured sampler, or if the client sent a `traceparent`.
    pub(crate) fn resample(
        &self,
        trace: &mut Trace,
        rule: &RuleTracer,
        head: &mut RequestHead,
        random: impl Fn() -> u64,
    ) {
        let rule = &rule.config;
        let has_shares = rule.client_share.or(rule.random_share).or(rule.overall_share).is_some();
        if has_shares && self.sampler.is_none() && trace.parent.is_none() {
            trace.server_span.sampled = self.samples_by_share(Some(rule), trace.request_id, head, random);
            self.mark_request_id(trace, head);
        }
    }

    /// Whether a new trace is sampled. It must be forced by the client, marked by an earlier proxy or picked at
    /// random, and then also fall within the overall share. A rule's shares override the listener's.
    fn samples_by_share(
        &self,
        rule: Option<&RuleTracing>,
        id: Option<TraceableId>,
        head: &RequestHead,
        random: impl Fn() -> u64,
    ) -> bool {
        let client_share = rule.and_then(|rule| rule.client_share).unwrap_or(self.config.client_share);
        let random_share = rule.and_then(|rule| rule.random_share).unwrap_or(self.config.random_share);
        let overall_share = rule.and_then(|rule| rule.overall_share).unwrap_or(self.config.overall_share);

        let is_forced = head.fields.get(CLIENT_TRACE_ID).is_some() && client_share.samples(random());
        let id = if self.request_id.samples { id } else { None };
        let [random_draw, overall_draw] = match id {
            Some(id) => id.draws,
            None => [random(), random()],
        };
        let is_marked = id.is_some_and(|id| id.is_marked());

        let is_picked = is_forced || is_marked || random_share.samples(random_draw);
        is_picked && overall_share.samples(overall_draw)
    }

    /// Queues the spans of a finished request.
    pub(crate) fn export(
        &self,
        trace: &Trace,
        entry: &RequestEntry<'_>,
        values: &Values<'_>,
        queue: &ExportQueue<C>,
    ) {
        let now = Instant::now();
        let budget = &ExpansionBudget::default();

        // A rule's tags and span names may refer to other headers than the listener's do. So they are rendered from the
        // values that were captured for the rule, and not from `values`.
        let rule = trace.rule.as_ref().map(|rule| RuleOverrides {
            tracer: &rule.tracer,
            values: Values::Request(entry, rule.capture.values()),
        });
        let (names, name_values) = if let Some(rule) = &rule
            && let Some(names) = &rule.tracer.config.span_names
        {
            (names, &rule.values)
        } else {
            (&self.names, values)
        };
        for attempt in &trace.attempts {
            let span = Span {
                name: render(&names.attempt, name_values, budget),
                kind: SpanKind::Client.into(),
                start_time_unix_nano: unix_nanos(attempt.started),
                end_time_unix_nano: unix_nanos(attempt.ended.unwrap_or(now)),
                attributes: vec![attribute("upstream_address", &attempt.endpoint)],
                ..base_span(trace, attempt.span, Some(trace.server_span.span), attempt.failure)
            };
            queue.push(&self.collector, span);
        }

        // The server span is an error if there was no response or a 5xx status.
        let reason = if entry.reason == Reason::Ok { "" } else { entry.reason.as_str() };
        let failure = matches!(entry.status, 0 | 500..).then_some(reason);
        let span = Span {
            name: render(&names.request, name_values, budget),
            kind: SpanKind::Server.into(),
            start_time_unix_nano: unix_nanos(entry.started),
            end_time_unix_nano: unix_nanos(now),
            attributes: self.evaluate_attributes(values, rule.as_ref(), budget),
            ..base_span(trace, trace.server_span.span, trace.parent, failure)
        };
        queue.push(&self.collector, span);
    }

    /// The listener's attributes that the rule does not replace, then the rule's.
    fn evaluate_attributes(
        &self,
        values: &Values<'_>,
        rule: Option<&RuleOverrides<'_>>,
        budget: &ExpansionBudget,
    ) -> Vec<KeyValue> {
        let mut evaluated = Vec::new();
        for attribute in &self.attributes {
            let is_replaced = rule.is_some_and(|rule| rule.tracer.config.tags.contains_key(&attribute.name));
            if !is_replaced && let Some(value) = attribute.evaluate(values, budget) {
                evaluated.push(value);
            }
        }

        if let Some(RuleOverrides { tracer, values }) = rule {
            evaluated
                .extend(tracer.attributes.iter().filter_map(|attribute| attribute.evaluate(values, budget)));
        }
        evaluated
    }
}

/// The tracing overrides of a request's rule, with the values that their formats read.
struct RuleOverrides<'r> {
    tracer: &'r RuleTracer,
    values: Values<'r>,
}

/// A span of `trace` that has only its IDs and, if it has failed, an error status with `failure` as the message.
fn base_span(trace: &Trace, span_id: u64, parent: Option<u64>, failure: Option<&str>) -> Span {
    Span {
        trace_id: trace.server_span.trace.to_be_bytes().into(),
        span_id: span_id.to_be_bytes().into(),
        parent_span_id: parent.map_or_default(|parent| parent.to_be_bytes().into()),
        status: failure.map(|reason| Status { message: reason.to_owned(), code: StatusCode::Error.into() }),
        ..Span::default()
    }
}

/// Whether a configured sampler samples the trace with this ID.
fn samples(sampler: &Sampler, trace: u128, parent: Option<SpanContext>) -> bool {
    match sampler {
        Sampler::AlwaysOn => true,
        // Only the last seven bytes of a trace ID are guaranteed to be random. `samples` looks at the high bits of its
        // argument, so the shift moves those bytes to the top.
        Sampler::ByTraceId(share) => share.samples((trace as u64) << 8),
        Sampler::ByParent(fallback) => {
            parent.map_or_else(|| samples(fallback, trace, None), |parent| parent.sampled)
        }
    }
}

impl Attribute {
    pub(super) fn from_tag((name, tag): (Arc<str>, Tag)) -> Attribute {
        let (format, fallback) = match tag {
            Tag::Literal(text) => (None, Some(text)),
            Tag::Environment(variable, text) => {
                (None, Some(std::env::var(&*variable).map_or(text, Arc::from)))
            }
            Tag::Header(header, text) => {
                (FormatString::new(&format!("%REQ({})%", header.as_str())).ok(), Some(text))
            }
            Tag::Formatted(format) => (Some(format), None),
        };
        Attribute { name, format, fallback }
    }

    /// The attribute with its value for one request. The fallback replaces a missing value. `None` if the value is
    /// empty.
    fn evaluate(&self, values: &Values<'_>, budget: &ExpansionBudget) -> Option<KeyValue> {
        let rendered = self.format.as_ref().map(|format| render(format, values, budget));
        let text = match (rendered, self.fallback.as_deref()) {
            (Some(text), Some(fallback)) if text == ABSENT => fallback.to_owned(),
            (Some(text), _) => text,
            (None, fallback) => fallback?.to_owned(),
        };
        if text.is_empty() {
            return None;
        }
        Some(attribute(&self.name, text))
    }
}
