//! The *record* of a request: what has happened to it so far. It is the single source of the request's metrics, log lines,
//! spans and debug header, and of its line in a *tap*, the admin endpoint's live view of requests.
//!
//! *Command operators* are Envoy's placeholders, such as `%REQ(user-agent)%`, in log formats, headers and bodies. They read
//! the record too.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_filters::{SkippedFilters, grpc};
use portcullis_http1::{Known, RequestHead, ResponseHead, Version};
use portcullis_model::{Action, BindAddress, FilterKind, Listener, SecretParameters};
use portcullis_routing::{Entry, Scheme};
use portcullis_telemetry::{
    ConfiguredLogs, Decisions, Fault, NginxRequest, Outcome, RequestCapture, RequestEntry, RequestOutcome,
    RequestSummary, Trace, TrafficSeries, WorkerMetrics,
};

use super::nginx_metrics::NginxContext;
use super::tap::{RetriedAttempt, TapContext};
use super::{ConnectionLog, traffic, with_exporter};
use crate::reason::Reason;
use crate::tables::{CompiledRule, ExportChannel, RuleTelemetry};
use crate::upstream::{Cluster, LocalTarget};
use crate::view::Local;
use crate::worker::Worker;

/// What logs and command operators show in place of a credential that a filter has put into a header.
const PLACEHOLDER: &[u8] = b"redacted";

/// The client of a request, as its listener has detected it.
pub(crate) struct ListenerClient {
    address: SocketAddr,
    is_unknown: bool,
}

/// A request in progress.
pub(crate) struct Record {
    pub(crate) started: Instant,
    /// The client's address. The port is 0 if it was detected from a header.
    pub(crate) client: SocketAddr,
    /// A trusted proxy has named a client whose address cannot be read, so `client` is that proxy.
    pub(crate) is_client_unknown: bool,
    /// The listener's values of `client` and `is_client_unknown`, kept while a rule's own header replaces them.
    pub(crate) listener_client: Option<Box<ListenerClient>>,
    pub(crate) version: Version,
    pub(crate) request_id: Vec<u8>,
    /// Method, authority and path as received; kept only if requests are logged or tapped.
    pub(crate) summary: Option<RequestSummary>,
    pub(crate) listener: Option<Local<Listener>>,
    pub(crate) rule: Option<Local<Entry<CompiledRule>>>,
    /// The rules that the request matched before a filter had its route recomputed. The credentials that their filters added
    /// are still in the request, and must still be hidden.
    pub(crate) earlier_rules: Vec<Local<Entry<CompiledRule>>>,
    /// The selected cluster; kept only for command operators, in logs or in the response.
    cluster: Option<Local<Cluster>>,
    pub(crate) endpoint: Option<Rc<LocalTarget>>,
    pub(crate) attempts: u32,
    pub(crate) retries: u32,
    /// The index of the selected backend among the rule's.
    pub(crate) backend: Option<u32>,
    pub(crate) decisions: Decisions,
    /// 0 until a response has started.
    pub(crate) status: u16,
    pub(crate) reason: Reason,
    /// The request ended with an error that calls for a 5xx status, whichever status the client got.
    pub(crate) is_server_error: bool,
    /// The request was given up after waiting a long time for the rest of the backend's response.
    pub(crate) has_stalled: bool,
    /// The backend has redirected to the URL that it was sent.
    pub(crate) is_self_redirect: bool,
    /// The gRPC status, from the response's head or trailers.
    pub(crate) grpc_status: Option<u8>,
    /// Request body bytes.
    pub(crate) received: u64,
    /// Response body bytes.
    pub(crate) sent: u64,
    /// Present only if the port has access logs or tracing.
    pub(crate) log_context: Option<Box<LogContext>>,
    /// Present only if somebody was tapping when the request began.
    pub(crate) tap: Option<Box<TapContext>>,
    /// Present only if the request's rule is counted in the `nginx_ingress_controller_*` metrics.
    nginx: Option<Box<NginxContext>>,
    /// A trusted client asked for the debug header.
    pub(crate) wants_debug_header: bool,
    /// The response may have command operators, which can refer to the rule and the cluster.
    pub(crate) has_operators: bool,
    /// The rule's header modifiers have command operators to expand.
    pub(crate) expands_headers: bool,
}

/// What the listeners' access logs and traces need beyond the record itself.
pub(crate) struct LogContext {
    pub(crate) capture: RequestCapture<ExportChannel>,
    pub(crate) connection: Option<Rc<ConnectionLog>>,
}

/// Whether the backend may be sent another URL than the client has requested.
fn rewrites_url(entry: &Entry<CompiledRule>) -> bool {
    entry
        .rule()
        .filter_kinds()
        .iter()
        .any(|kind| matches!(kind, FilterKind::Rewrite | FilterKind::DynamicRewrite))
}

/// Hides a rule's credentials in what was captured of a request: the headers that its filters add, and the query
/// parameters that they read.
fn redact_credentials_of(entry: &Entry<CompiledRule>, capture: &mut RequestCapture<ExportChannel>) {
    for name in entry.rule().secret_headers() {
        capture.replace_for_rule(name, PLACEHOLDER);
    }
    let telemetry = entry.compiled().telemetry.as_ref();
    if let Some(secrets) = telemetry.and_then(|telemetry| telemetry.secret_parameters.as_ref()) {
        capture.redact(secrets);
    }
}

impl Record {
    pub(crate) fn new(client: SocketAddr, version: Version) -> Record {
        Record {
            started: Instant::now(),
            client,
            is_client_unknown: false,
            listener_client: None,
            version,
            request_id: Vec::new(),
            summary: None,
            listener: None,
            rule: None,
            earlier_rules: Vec::new(),
            cluster: None,
            endpoint: None,
            attempts: 0,
            retries: 0,
            backend: None,
            decisions: Decisions::default(),
            status: 0,
            reason: Reason::Ok,
            is_server_error: false,
            has_stalled: false,
            is_self_redirect: false,
            grpc_status: None,
            received: 0,
            sent: 0,
            log_context: None,
            tap: None,
            nginx: None,
            wants_debug_header: false,
            has_operators: false,
            expands_headers: false,
        }
    }

    /// Counts a request that was rejected before routing.
    pub(crate) fn count(&self, metrics: &WorkerMetrics) {
        self.count_totals(metrics, self.started.elapsed());
    }

    /// Counts a request in the worker's totals. If it has `matched` a rule, it is also counted by Gateway, route and
    /// backend. `skipped` has the filters that failed open.
    pub(crate) fn count_routed(
        &self,
        worker: &Worker,
        matched: Option<(&Listener, &Entry<CompiledRule>)>,
        skipped: Option<&SkippedFilters>,
    ) {
        let elapsed = self.started.elapsed();
        self.count_totals(&worker.metrics, elapsed);

        if let Some((listener, entry)) = matched
            && let Some(series) = traffic::series(worker, listener, entry, self.backend)
        {
            let Record { status, received, sent, retries, decisions, .. } = *self;
            let outcome = RequestOutcome { status, elapsed, received, sent, retries, decisions };
            let is_plain_success =
                self.reason == Reason::Ok && status < 300 && self.grpc_status.is_none() && skipped.is_none();
            if is_plain_success {
                series.count(worker.index, &outcome, None);
            } else {
                self.count_with_faults(series, entry, worker.index, outcome, skipped);
            }
        }

        // Record the endpoint's response time, unless there was a retry. Then `elapsed` covers several endpoints.
        if let Some(endpoint) = &self.endpoint
            && self.attempts == 1
        {
            endpoint.target.health.durations.record(elapsed);
        }
        if self.nginx.is_some() {
            self.count_as_nginx(worker, elapsed);
        }
    }

    /// Counts a request that may have a fault: classifies its outcome, and counts the filters that failed open.
    #[inline(never)]
    fn count_with_faults(
        &self,
        series: &TrafficSeries,
        entry: &Entry<CompiledRule>,
        worker_index: usize,
        mut request: RequestOutcome,
        skipped: Option<&SkippedFilters>,
    ) {
        if let Some(skipped) = skipped {
            // The request went on after these filters had failed, so their failures are not server errors of the request.
            let is_server_error = false;
            for filter in skipped.kinds().iter() {
                request.decisions.record_skipped(filter);
                if let Some(outcome) = Outcome::of_skipped(filter)
                    && let Some(fault) = Fault::of_outcome(outcome, self.status, is_server_error)
                {
                    series.count_fault(worker_index, fault);
                }
            }
        }
        if let Some(status) = self.grpc_status {
            series.count_grpc_status(worker_index, status);
        }

        let outcome = match (self.reason, self.grpc_status.and_then(Outcome::of_grpc_status)) {
            (Reason::Ok, Some(grpc_outcome)) => grpc_outcome,
            // If the rule rewrites URLs, the backend was not sent the URL that the client used, so this proves no loop.
            (Reason::Ok, None) if self.is_self_redirect && !rewrites_url(entry) => Outcome::RedirectLoop,
            (Reason::Ok, None) => Outcome::of_backend_status(self.status),
            (Reason::AuthDenied, _) => Outcome::of_auth_denial(self.status),
            (Reason::ClientClosed | Reason::Idle, _) if self.has_stalled => Outcome::BodyStalled,
            (reason, _) => reason.into(),
        };
        series.count(worker_index, &request, Fault::of_outcome(outcome, self.status, self.is_server_error));
    }

    /// Counts the request in the `nginx_ingress_controller_*` metrics.
    #[inline(never)]
    fn count_as_nginx(&self, worker: &Worker, duration: Duration) {
        let Some(context) = &self.nginx else { return };
        let Some(rule_series) = self.rule_telemetry().and_then(|telemetry| telemetry.nginx_series.as_ref())
        else {
            return;
        };
        let Some(series) = rule_series.for_backend(self.backend) else { return };

        let upstream_duration =
            context.forwarded.map(|forwarded| duration.saturating_sub(forwarded - self.started));
        let request = NginxRequest {
            method: context.method,
            status: self.status,
            duration,
            upstream_duration,
            request_bytes: context.request_head_bytes + self.received,
            response_bytes: context.response_head_bytes + self.sent,
        };
        series.count(&series.key().0, &worker.shared.nginx_series, worker.index, &request);
    }

    /// The matched rule's own statistics and tracing, if it has any.
    #[inline]
    fn rule_telemetry(&self) -> Option<&RuleTelemetry> {
        self.rule.as_ref()?.compiled().telemetry.as_deref()
    }

    /// Counts the request in the worker's totals, and under its rule's `routeStatName` if that has one.
    #[inline]
    fn count_totals(&self, metrics: &WorkerMetrics, elapsed: Duration) {
        metrics.request(self.status, self.version, self.reason, elapsed);
        metrics.bytes_received.add(self.received);
        metrics.bytes_sent.add(self.sent);
        if let Some(counters) = self.rule_telemetry().and_then(|telemetry| telemetry.counters.as_ref()) {
            counters.count(self.status);
        }
    }

    /// Applies the matched rule's own statistics and tracing, and hides the credentials in its query.
    #[inline(never)]
    pub(crate) fn apply_rule(
        &mut self,
        telemetry: &RuleTelemetry,
        head: &mut RequestHead,
        scheme: Scheme,
        worker: &Worker,
    ) {
        self.has_operators |= telemetry.has_operators;
        self.expands_headers = telemetry.expands_headers;
        if telemetry.nginx_series.is_some() {
            self.nginx.get_or_insert_with(|| Box::new(NginxContext::new(head)));
        }

        if let (Some(tracer), Some(log_context)) = (&telemetry.tracer, &mut self.log_context) {
            log_context.capture.apply_rule(tracer, head, scheme.as_str(), &|| worker.random());
            // The rule's tracer has just captured more of the request. That may include the credentials of earlier rules,
            // so hide those again.
            for earlier in &self.earlier_rules {
                redact_credentials_of(earlier, &mut log_context.capture);
            }
            self.refresh_request_id(head);
        }

        if let Some(secrets) = &telemetry.secret_parameters {
            self.redact_query(secrets);
        }
    }

    /// Hides credentials in the logged query, by cutting it off at the first one.
    pub(crate) fn redact_query(&mut self, secrets: &SecretParameters) {
        if let Some(summary) = &mut self.summary {
            summary.redact(secrets);
        }
        if let Some(log_context) = &mut self.log_context {
            log_context.capture.redact(secrets);
        }
    }

    /// Hides the credentials that other rules read from the query, if the request matched no rule or one that sends a
    /// redirect. Such a request may have been meant for any other rule.
    #[inline(never)]
    pub(crate) fn redact_for_other_rules(&mut self, worker: &Worker) {
        if self.rule.as_ref().is_none_or(|entry| matches!(entry.rule().action, Action::Redirect(_)))
            && let Some(secrets) = worker.config().secret_parameters()
        {
            self.redact_query(secrets);
        }
    }

    /// The request as command operators may see it: without the credentials that its rules' filters add.
    pub(crate) fn redact_headers<'h>(&self, head: &'h RequestHead) -> Cow<'h, RequestHead> {
        let mut head = Cow::Borrowed(head);
        let rules = self.earlier_rules.iter().chain(&self.rule);
        for name in rules.flat_map(|entry| entry.rule().secret_headers()) {
            head.to_mut().fields.set(name.as_bytes(), PLACEHOLDER);
        }
        head
    }

    /// Copies the request ID from the head again, because tracing may have changed it. An empty `request_id` means that
    /// nothing needs the ID.
    pub(crate) fn refresh_request_id(&mut self, head: &RequestHead) {
        if !self.request_id.is_empty()
            && let Some(id) = head.fields.known_value(Known::XRequestId)
        {
            id.clone_into(&mut self.request_id);
        }
    }

    /// Records the selected cluster.
    pub(crate) fn set_cluster(&mut self, cluster: &Arc<Cluster>, worker: &Worker) {
        if let Some(tap) = &mut self.tap {
            tap.forwarded.get_or_insert_with(Instant::now);
        }
        if let Some(nginx) = &mut self.nginx {
            nginx.forwarded.get_or_insert_with(Instant::now);
        }
        if self.log_context.is_some() || self.has_operators {
            self.cluster = Some(worker.locals().clusters.get(cluster));
        }
    }

    /// Starts to collect what a tap shows.
    #[cold]
    pub(crate) fn start_tap(&mut self, head: &RequestHead) {
        self.summary = Some(RequestSummary::of(head));
        self.tap = Some(Box::default());
    }

    /// Records that the last attempt will be retried. `status` is 0 if it got no response.
    #[cold]
    pub(crate) fn note_retry(&mut self, worker: &Worker, status: u16, reason: Reason) {
        if let Some(log_context) = &self.log_context {
            let entry = RequestEntry { status, reason, ..self.entry() };
            with_exporter(worker, |exporter| {
                worker.shared.logs.write_attempt(&entry, &log_context.capture, exporter);
            });
        }
        if let (Some(tap), Some(endpoint)) = (&mut self.tap, &self.endpoint) {
            let endpoint = endpoint.target.label.as_str().to_owned();
            tap.retries.push(RetriedAttempt { endpoint, status, reason: reason.as_str() });
        }
    }

    /// Forgets the rule and the outcome of a request that is routed again.
    pub(crate) fn restart(&mut self) {
        self.rule = None;
        self.cluster = None;
        self.endpoint = None;
        self.backend = None;
        self.expands_headers = false;
        self.reason = Reason::Ok;
        self.is_server_error = false;
    }

    /// Prepares the logging of a request that could not be parsed.
    pub(crate) fn prepare_unparsed_log(&mut self, worker: &Worker, address: &BindAddress) {
        let config = worker.config();
        let logs = config.port(address).and_then(|served| served.logs.as_ref());
        self.log_context =
            logs.map(|logs| Box::new(LogContext { capture: RequestCapture::empty(logs), connection: None }));
        self.tap = worker.shared.taps.is_active().then(Box::default);
    }

    /// Records the response head.
    pub(crate) fn set_response(&mut self, head: &ResponseHead) {
        self.status = head.status();
        self.grpc_status = grpc::status(&head.fields);
        if let Some(log_context) = &mut self.log_context {
            log_context.capture.response(head);
        }
        if let Some(tap) = &mut self.tap {
            tap.responded = Some(Instant::now());
        }
        if let Some(nginx) = &mut self.nginx {
            nginx.set_response(head);
        }
    }

    /// What is captured for the listeners' access logs and traces, if the port has any.
    pub(crate) fn capture(&mut self) -> Option<&mut RequestCapture<ExportChannel>> {
        Some(&mut self.log_context.as_mut()?.capture)
    }

    /// The request's trace, if the port has tracing.
    pub(crate) fn trace(&mut self) -> Option<&mut Trace> {
        self.capture()?.trace.as_mut()
    }

    /// Writes the access log lines, and queues the spans and the taps' line.
    pub(crate) fn log(&self, worker: &Worker) {
        if let Some(log) = &worker.shared.access_log
            && !self.skips_access_log()
        {
            log.write(&self.entry_with_pod(worker));
        }

        if let Some(log_context) = &self.log_context {
            with_exporter(worker, |exporter| {
                if self.skips_access_log() {
                    ConfiguredLogs::export_spans(&self.entry(), &log_context.capture, exporter);
                } else {
                    worker.shared.logs.write(&self.entry(), &log_context.capture, exporter);
                }
            });
            if let Some(connection) = &log_context.connection {
                connection.on_request(self.received, self.sent);
            }
        }
        if let Some(tap) = &self.tap {
            self.publish(tap, worker);
        }
    }

    /// Whether the request's rule turns its access log off. Its spans are still exported.
    fn skips_access_log(&self) -> bool {
        let options = self.rule.as_ref().and_then(|entry| entry.rule().options.as_ref());
        options.is_some_and(|options| options.skips_access_log)
    }

    /// Offers the request's line to the open taps.
    #[cold]
    fn publish(&self, tap: &TapContext, worker: &Worker) {
        let entry = self.entry_with_pod(worker);
        let rule = self.rule.as_ref().map(|entry| &**entry.rule());
        let backend = match (rule, self.backend) {
            (Some(rule), Some(index)) => rule.backends().get(index as usize),
            _ => None,
        };
        worker.shared.taps.publish(&entry, backend, || tap.line(&entry, rule, backend));
    }

    /// Replaces the client by the one that a rule has detected.
    pub(crate) fn replace_client(&mut self, address: SocketAddr, is_unknown: bool) {
        let earlier = ListenerClient { address: self.client, is_unknown: self.is_client_unknown };
        self.listener_client.get_or_insert_with(|| Box::new(earlier));
        self.client = address;
        self.is_client_unknown = is_unknown;
    }

    /// Undoes [`replace_client`](Self::replace_client).
    #[inline]
    pub(crate) fn restore_client(&mut self) {
        if let Some(earlier) = self.listener_client.take() {
            self.client = earlier.address;
            self.is_client_unknown = earlier.is_unknown;
        }
    }

    /// The entry for the built-in access log and the tap, which name the client pod.
    fn entry_with_pod<'r>(&'r self, worker: &'r Worker) -> RequestEntry<'r> {
        RequestEntry { client_pod: worker.pod_label(), ..self.entry() }
    }

    /// The request's fields as logs and command operators read them.
    pub(crate) fn entry(&self) -> RequestEntry<'_> {
        RequestEntry {
            started: self.started,
            client: self.client,
            client_pod: None,
            version: self.version,
            request_id: &self.request_id,
            summary: self.summary.as_ref(),
            listener: self.listener.as_deref(),
            route: self.rule.as_ref().map(|entry| &entry.route().origin),
            rule: self.rule.as_ref().map(|entry| &entry.rule().id),
            cluster: self.cluster.as_ref().map(|cluster| &cluster.key),
            endpoint: self.endpoint.as_ref().map(|endpoint| endpoint.target.label.as_str()),
            attempts: self.attempts,
            status: self.status,
            reason: self.reason,
            received: self.received,
            sent: self.sent,
        }
    }

    /// Whether the request will be logged or traced.
    pub(crate) fn is_logged(&self) -> bool {
        self.summary.is_some() || self.log_context.is_some()
    }

    fn listener_name(&self) -> String {
        self.listener.as_ref().map_or_else(|| "-".into(), |listener| listener.id.to_string())
    }

    fn route_name(&self) -> String {
        self.rule.as_ref().map_or_else(|| "-".into(), |entry| entry.route().origin.to_string())
    }

    /// The address of the last endpoint that was tried, or `-`.
    pub(crate) fn endpoint(&self) -> &str {
        self.endpoint.as_ref().map_or("-", |endpoint| &endpoint.target.label)
    }

    /// The value of the debug header.
    pub(crate) fn debug_header(&self) -> String {
        let rule =
            self.rule.as_ref().map_or_else(|| "-".to_owned(), |entry| entry.rule().id.index.to_string());
        let id = String::from_utf8_lossy(&self.request_id);
        let endpoint = self.endpoint();
        let attempts = self.attempts;
        let reason = self.reason.as_str();
        format!(
            "listener={}; route={}; rule={rule}; endpoint={endpoint}; attempts={attempts}; reason={reason}; \
             request_id={id}",
            self.listener_name(),
            self.route_name(),
        )
    }
}
