//! Traces: a span for a request, and beneath it one for each attempt at a backend.

mod context;
mod tracer;

use std::rc::Rc;
use std::time::Instant;

use portcullis_http1::RequestHead;

pub(crate) use tracer::Tracer;

use crate::upstream::LocalTarget;
use context::{SpanContext, TRACEPARENT};

/// A request's part of a trace.
pub(crate) struct Trace {
    pub(super) own: SpanContext,
    /// The client's span, if it names one.
    parent: Option<u64>,
    attempts: Vec<Attempt>,
}

struct Attempt {
    span: u64,
    endpoint: Rc<LocalTarget>,
    began: Instant,
    ended: Option<Instant>,
    failure: Option<&'static str>,
}

impl Trace {
    /// Begins a span, whose identifier is a lot, and names it to the backend.
    pub(crate) fn attempt_begins(&mut self, lot: u64, endpoint: &Rc<LocalTarget>, head: &mut RequestHead) {
        let span = lot.max(1);
        head.fields.set(TRACEPARENT, SpanContext { span, ..self.own }.to_string().as_bytes());
        if self.parent.is_none() {
            head.fields.remove(b"tracestate"); // it is of no trace (Trace Context §4.2)
        }
        if self.own.sampled {
            let endpoint = Rc::clone(endpoint);
            self.attempts.push(Attempt { span, endpoint, began: Instant::now(), ended: None, failure: None });
        }
    }

    /// Ends that span, if one has begun.
    pub(crate) fn attempt_ends(&mut self, failure: Option<&'static str>) {
        if let Some(attempt) = self.attempts.last_mut().filter(|attempt| attempt.ended.is_none()) {
            (attempt.ended, attempt.failure) = (Some(Instant::now()), failure);
        }
    }
}
