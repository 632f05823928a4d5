//! Distributed tracing: the spans of one request in flight. There is a server span for the request, with a child span
//! for each attempt to send it to a backend. Only the spans of a *sampled* request are exported, but every request
//! passes its trace context on in `traceparent`.

mod context;
mod request_id;
mod rule;
mod tracer;

use std::fmt::Display;
use std::time::Instant;

use portcullis_http1::RequestHead;

pub(crate) use context::SpanContext;
use context::TRACEPARENT;
use request_id::TraceableId;
pub(crate) use rule::RuleTrace;
pub use rule::RuleTracer;
pub(crate) use tracer::Tracer;

/// The spans of one request.
pub struct Trace {
    pub(crate) server_span: SpanContext,
    /// The client's span, if it sent one.
    parent: Option<u64>,
    /// The `x-request-id`, before the sampling decision was written into it.
    request_id: Option<TraceableId>,
    attempts: Vec<Attempt>,
    /// The tracing settings of the matched route rule, which override the listener's. Kept only for a sampled request.
    pub(crate) rule: Option<Box<RuleTrace>>,
}

/// The span of one upstream attempt.
struct Attempt {
    span: u64,
    endpoint: String,
    started: Instant,
    ended: Option<Instant>,
    /// Why the attempt failed, if it did.
    failure: Option<&'static str>,
}

impl Trace {
    /// Starts the span of an attempt, with `random` as its ID, and propagates it in `traceparent`.
    pub fn attempt_begins(&mut self, random: u64, endpoint: &dyn Display, head: &mut RequestHead) {
        // A span ID must not be zero.
        let span = random.max(1);
        head.fields.set(TRACEPARENT, SpanContext { span, ..self.server_span }.to_string().as_bytes());
        if self.parent.is_none() {
            // The client sent no valid `traceparent`, and its `tracestate` is invalid without one (Trace Context §4.2).
            head.fields.remove(b"tracestate");
        }
        if self.server_span.sampled {
            let endpoint = endpoint.to_string();
            self.attempts.push(Attempt {
                span,
                endpoint,
                started: Instant::now(),
                ended: None,
                failure: None,
            });
        }
    }

    /// Ends the current attempt's span, if there is one.
    pub fn attempt_ends(&mut self, failure: Option<&'static str>) {
        if let Some(attempt) = self.attempts.last_mut()
            && attempt.ended.is_none()
        {
            attempt.ended = Some(Instant::now());
            attempt.failure = failure;
        }
    }
}
