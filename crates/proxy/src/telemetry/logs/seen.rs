//! What formats say of a request beside its record: its fields, and those of its answer, while they are there.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use portcullis_http1::{RequestHead, ResponseHead};
use portcullis_model::{AccessLog, Field, FormatString, LogService, LogServiceKind, Operator, Part, Port};
use portcullis_routing::Scheme;

use super::are_wanted;
use crate::exchange::Client;
use crate::tables::Clusters;
use crate::telemetry::trace::{Trace, Tracer};
use crate::upstream::Cluster;
use crate::worker::Worker;

/// What has to be seen of a port's requests for its listeners' logs and traces.
#[derive(Debug)]
pub(crate) struct PortLogs {
    /// Fields of requests, by name.
    request: Box<[Arc<str>]>,
    /// Fields of answers, by name.
    response: Box<[Arc<str>]>,
    /// The logs of all listeners, each once.
    all: Box<[AccessLog]>,
    tracer: Option<Tracer>,
}

impl PortLogs {
    /// None if nothing is to be logged or traced.
    pub(crate) fn of(port: &Port, clusters: &Clusters) -> Option<Arc<PortLogs>> {
        let listeners = port.listeners.iter().filter(|listener| are_wanted(listener));
        let all: BTreeSet<&AccessLog> = listeners.flat_map(|listener| &*listener.access_logs).collect();
        let tracer = port.listeners.first().and_then(|listener| Tracer::of(listener, clusters));
        let operators = || {
            let sent =
                all.iter().flat_map(|log| &log.services).flat_map(formats).flat_map(FormatString::parts);
            let parts = all.iter().flat_map(|log| log.format.parts()).chain(sent);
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
        let all: Box<[AccessLog]> = all.into_iter().cloned().collect();
        (!all.is_empty() || tracer.is_some()).then(|| Arc::new(PortLogs { request, response, all, tracer }))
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

/// What was seen of one request.
pub(crate) struct Seen {
    logs: Arc<PortLogs>,
    /// The values of all fields, one after the other.
    text: Vec<u8>,
    /// Where each field's is: those of the request, then those of the answer.
    spans: Vec<Option<Range<usize>>>,
    pub(crate) server_name: Option<Arc<str>>,
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) trace: Option<Trace>,
}

impl Seen {
    /// Nothing, for a request that could not be read.
    pub(crate) fn nothing(logs: &Arc<PortLogs>) -> Seen {
        let spans = vec![None; logs.request.len() + logs.response.len()];
        Seen {
            logs: Arc::clone(logs),
            text: Vec::new(),
            spans,
            server_name: None,
            cluster: None,
            trace: None,
        }
    }

    /// What formats say of a request's head.
    pub(crate) fn of(logs: &Arc<PortLogs>, head: &RequestHead, client: &Client, worker: &Worker) -> Seen {
        let trace = logs.tracer.as_ref().map(|tracer| tracer.begin(head, || worker.random()));
        let mut seen = Seen { server_name: client.server_name.clone(), trace, ..Seen::nothing(logs) };
        for (at, name) in logs.request.iter().enumerate() {
            let value = match &**name {
                ":path" => {
                    let path = Some(head.path());
                    let query = head.query();
                    seen.keep(at, path.into_iter().chain(query.iter().flat_map(|query| [&b"?"[..], *query])));
                    continue;
                }
                ":method" => Some(head.method_name()),
                ":authority" | "host" => head.authority(),
                ":scheme" => Some(match client.scheme {
                    Scheme::Http => &b"http"[..],
                    Scheme::Https => &b"https"[..],
                }),
                name => head.fields.get(name.as_bytes()),
            };
            seen.keep_one(at, value);
        }
        seen
    }

    /// Adds what formats say of the answer's head.
    pub(crate) fn answer(&mut self, head: &ResponseHead) {
        let logs = Arc::clone(&self.logs);
        for (index, name) in logs.response.iter().enumerate() {
            self.keep_one(logs.request.len() + index, head.fields.get(name.as_bytes()));
        }
    }

    fn keep_one(&mut self, at: usize, value: Option<&[u8]>) {
        if let Some(value) = value {
            self.keep(at, [value]);
        }
    }

    fn keep<'v>(&mut self, at: usize, parts: impl IntoIterator<Item = &'v [u8]>) {
        let start = self.text.len();
        parts.into_iter().for_each(|part| self.text.extend_from_slice(part));
        if let Some(span) = self.spans.get_mut(at) {
            *span = Some(start..self.text.len());
        }
    }

    /// Its trace and who tells it, if it is one of those that are told.
    pub(super) fn traced(&self) -> Option<(&Tracer, &Trace)> {
        self.logs.tracer.as_ref().zip(self.trace.as_ref().filter(|trace| trace.own.sampled))
    }

    /// The logs of all listeners of the port.
    pub(super) fn all(&self) -> &[AccessLog] {
        &self.logs.all
    }

    /// A field of the request, or the one that stands in for it.
    pub(super) fn of_request(&self, field: &Field) -> Option<&[u8]> {
        self.field(field, |name| self.logs.request.binary_search(name).ok())
    }

    /// A field of the answer, or the one that stands in for it.
    pub(super) fn of_response(&self, field: &Field) -> Option<&[u8]> {
        let before = self.logs.request.len();
        self.field(field, |name| self.logs.response.binary_search(name).ok().map(|index| before + index))
    }

    fn field(&self, field: &Field, place: impl Fn(&Arc<str>) -> Option<usize>) -> Option<&[u8]> {
        let value = |name: &Arc<str>| self.text.get(self.spans.get(place(name)?)?.clone()?);
        value(&field.name).or_else(|| field.otherwise.as_ref().and_then(value))
    }
}
