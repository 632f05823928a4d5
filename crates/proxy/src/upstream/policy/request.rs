//! The state of one request to a cluster that has a traffic policy.
//!
//! On its way in, the request must pass the policy's limits, and is counted against them until it ends. On the way back, its
//! response feeds outlier detection, admission control and the load reports.

use std::cell::Cell;
use std::sync::Arc;

use portcullis_filters::grpc;
use portcullis_http1::{Fields, ResponseHead};
use portcullis_model::{LoadBalancer, TrafficPolicy};

use super::{ClusterPolicy, admission};
use crate::clock::Clock;
use crate::error::{ProxyError, Source};
use crate::reason::Reason;
use crate::upstream::balancer::Random;
use crate::upstream::cluster::Target;
use crate::upstream::load_report;

/// The state of one request, connection or flow under its cluster's policy. Dropping it releases what it holds.
pub(crate) struct PolicyRequest {
    pub(in crate::upstream) policy: Arc<ClusterPolicy>,
    clock: Clock,
    /// The request counts against the circuit breaker's limit on requests.
    is_counted: bool,
    /// The request counts against the circuit breaker's limit on retries.
    is_retrying: Cell<bool>,
    /// The request's result so far, for admission control. `None` if there is nothing to record.
    is_success: Cell<Option<bool>>,
    /// If consistent hashing needed a cookie that the request lacked, the `Set-Cookie` value of the one that we generated.
    pub(in crate::upstream) set_cookie: Option<String>,
    /// The IDs of the endpoints that a request header or an external endpoint picker has named, in order. They take
    /// precedence over the load balancer.
    pub(in crate::upstream) overrides: Vec<u64>,
    /// Whether the request may go only to the endpoints in `overrides`.
    pub(in crate::upstream) is_exclusive: bool,
}

/// Why a retry is not allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryRefusal {
    /// Too many retries are in progress. As in Envoy, the client gets the result of the last attempt.
    CircuitBreaker,
    /// The backend has had too many retries recently. The client gets 503 (GEP-3388).
    Budget,
}

impl PolicyRequest {
    /// A state that counts against no limit yet. An HTTP request calls `admit` next. An L4 connection or UDP flow never
    /// does, because the limits on requests do not apply to it.
    pub(in crate::upstream) fn new(policy: Arc<ClusterPolicy>, clock: &Clock) -> PolicyRequest {
        PolicyRequest {
            policy,
            clock: clock.clone(),
            is_counted: false,
            is_retrying: Cell::new(false),
            is_success: Cell::new(None),
            set_cookie: None,
            overrides: Vec::new(),
            is_exclusive: false,
        }
    }

    /// Passes an HTTP request through admission control and the circuit breaker.
    pub(in crate::upstream) fn admit(&mut self, random: &Random) -> Result<(), Reason> {
        let ClusterPolicy { traffic, state, retry_window, .. } = &*self.policy;
        if let Some(control) = &traffic.admission_control
            && random.fraction() < state.admission.rejection_probability(control, self.clock.now())
        {
            return Err(Reason::AdmissionRejected);
        }
        if let Some(limits) = &traffic.circuit_breaker {
            self.is_counted = state.circuit.requests.try_increment(limits.max_requests);
            if !self.is_counted {
                return Err(Reason::UpstreamOverflow);
            }
        }
        if let (Some(window), Some(budget)) = (retry_window, &traffic.retry_budget) {
            window.count_request(budget, self.clock.now());
        }
        Ok(())
    }

    pub(crate) fn traffic(&self) -> &TrafficPolicy {
        &self.policy.traffic
    }

    /// Counts a retry, if the circuit breaker and the budget allow one.
    pub(crate) fn try_retry(&self) -> Result<(), RetryRefusal> {
        let ClusterPolicy { traffic, state, retry_window, .. } = &*self.policy;

        // A request counts once against the circuit breaker, however often it is retried.
        if let Some(limits) = &traffic.circuit_breaker
            && !self.is_retrying.get()
        {
            if !state.circuit.retries.try_increment(state.circuit.max_retries(limits)) {
                return Err(RetryRefusal::CircuitBreaker);
            }
            self.is_retrying.set(true);
        }

        if let (Some(window), Some(budget)) = (retry_window, &traffic.retry_budget)
            && !window.try_retry(budget, self.clock.now())
        {
            return Err(RetryRefusal::Budget);
        }
        Ok(())
    }

    /// Records the response head of an attempt, whether or not it is retried.
    pub(crate) fn on_response(&self, target: &Target, response: &mut ResponseHead) {
        let grpc_status = grpc::status(&response.fields);
        if let Some(detection) = &self.traffic().outlier_detection {
            target.health.record_response(detection, grpc_status.map_or(response.status(), http_status));
        }
        self.record_result(response.status(), grpc_status);
        self.read_load_report(target, &mut response.fields);
    }

    /// Called for the response that goes to the client: ends the request's retries, and adds the generated cookie.
    pub(crate) fn on_final_response(&self, response: &mut ResponseHead) {
        self.end_retry();
        if let Some(cookie) = &self.set_cookie {
            response.fields.push(b"set-cookie", cookie.as_bytes());
        }
    }

    /// Records the trailers of the response.
    pub(crate) fn on_trailers(&self, target: &Target, trailers: &mut Fields) {
        if let Some(code) = grpc::status(trailers) {
            // The gRPC status takes precedence, so the HTTP status given here is not used.
            self.record_result(200, Some(code));
        }
        self.read_load_report(target, trailers);
    }

    /// Records a failed attempt for admission control, if the backend was at fault.
    pub(crate) fn on_failure(&self, error: &ProxyError) {
        if error.source_of_fault == Source::Upstream {
            self.is_success.set(Some(false));
        }
    }

    /// Keeps a result for admission control. A later attempt or the trailers may replace it, so it is counted only when
    /// the request is dropped.
    fn record_result(&self, status: u16, grpc_status: Option<u8>) {
        let control = self.traffic().admission_control.as_ref();
        self.is_success.set(control.map(|control| admission::is_success(control, status, grpc_status)));
    }

    /// Handles the endpoint's load report in a response's headers or trailers. The report is recorded, unless the policy
    /// gets its reports on a separate stream. It is then removed from the response, unless the policy keeps it.
    fn read_load_report(&self, target: &Target, fields: &mut Fields) {
        let LoadBalancer::BackendUtilization(config) = &self.traffic().load_balancer else { return };
        if config.out_of_band.is_none()
            && let Some(report) = load_report::from_headers(fields)
        {
            target.health.load.record(&report, config, self.clock.now());
        }
        if !config.keep_response_headers {
            load_report::remove_headers(fields);
        }
    }

    fn end_retry(&self) {
        if self.is_retrying.take() {
            self.policy.state.circuit.retries.decrement();
        }
    }
}

impl Drop for PolicyRequest {
    fn drop(&mut self) {
        self.end_retry();
        let ClusterPolicy { traffic, state, .. } = &*self.policy;
        if self.is_counted {
            state.circuit.requests.decrement();
        }
        if let (Some(control), Some(is_success)) = (&traffic.admission_control, self.is_success.get()) {
            state.admission.record(control, is_success, self.clock.now());
        }
    }
}

/// The HTTP status that a gRPC status counts as in outlier detection (`google.rpc.Code`). Outlier detection treats all
/// statuses below 500 as successes, so those all map to 200.
fn http_status(grpc_status: u8) -> u16 {
    match grpc_status {
        2 | 13 | 15 => 500, // UNKNOWN, INTERNAL, DATA_LOSS
        12 => 501,          // UNIMPLEMENTED
        14 => 503,          // UNAVAILABLE
        4 => 504,           // DEADLINE_EXCEEDED
        _ => 200,
    }
}
