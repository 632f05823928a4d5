//! Converts the `retry` settings of a policy. They apply to route rules without a `retry` of their own, and to the services
//! that filters call.

use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_api::cluster_settings::retry as api;
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_model::{Retry, RetryOptions, RetryTrigger};

use crate::base::validator::Validator;

const GRPC_CANCELLED: u8 = 1;
const GRPC_DEADLINE_EXCEEDED: u8 = 4;
const GRPC_RESOURCE_EXHAUSTED: u8 = 8;
const GRPC_INTERNAL: u8 = 13;
const GRPC_UNAVAILABLE: u8 = 14;

/// What is retried by default, according to the API's documentation of `Retry.retryOn`.
const DEFAULT_TRIGGERS: [RetryTrigger; 4] = [
    RetryTrigger::ConnectFailure,
    RetryTrigger::RefusedStream,
    RetryTrigger::GrpcStatus(GRPC_UNAVAILABLE),
    RetryTrigger::GrpcStatus(GRPC_CANCELLED),
];
const DEFAULT_STATUS: u16 = 503;
const DEFAULT_RETRIES: u32 = 2;

/// The converted `retry` field of a policy.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PolicyRetry {
    pub(crate) retry: Retry,
    /// How long each attempt waits for the response head.
    pub(crate) timeout: Option<Duration>,
}

/// Converts `retry`, and caps the number of retries at what the proxy supports.
pub(crate) fn retry(validator: &mut Validator<'_>, path: &FieldPath, source: &api::Retry) -> PolicyRetry {
    let (triggers, codes) = match &source.retry_on {
        Some(retry_on) => conditions(validator, &path.field("retryOn"), retry_on),
        None => (DEFAULT_TRIGGERS.to_vec(), vec![DEFAULT_STATUS]),
    };

    let per_retry = source.per_retry.as_ref();
    let (backoff, max_backoff) = backoff(
        validator,
        &path.fields("perRetry.backOff"),
        per_retry.and_then(|per_retry| per_retry.back_off.as_ref()),
    );

    let attempts_per_priority =
        validator.count(&path.field("numAttemptsPerPriority"), source.num_attempts_per_priority).unwrap_or(0);
    let attempts = source.num_retries.unwrap_or(DEFAULT_RETRIES);
    if attempts > Retry::MAX_ATTEMPTS {
        let problem = format_args!("a request is retried at most {} times", Retry::MAX_ATTEMPTS);
        validator.partly_ignored(&path.field("numRetries"), problem);
    }

    PolicyRetry {
        retry: Retry {
            codes,
            attempts: attempts.min(Retry::MAX_ATTEMPTS),
            backoff,
            options: RetryOptions {
                triggers: Some(triggers),
                max_backoff,
                attempts_per_priority,
                resend: None,
                times_only_response_head: false,
            },
        },
        timeout: per_retry
            .and_then(|per_retry| per_retry.timeout)
            .map(ApiDuration::get)
            .filter(|timeout| !timeout.is_zero()),
    }
}

/// Converts `retry` for the requests that a filter sends to a service. Envoy can neither retry those by status code nor
/// give each attempt a timeout, so such settings are reported and dropped.
pub(crate) fn service_retry(validator: &mut Validator<'_>, path: &FieldPath, source: &api::Retry) -> Retry {
    let PolicyRetry { retry, timeout } = retry(validator, path, source);
    if timeout.is_some() {
        validator.ignored(&path.fields("perRetry.timeout"), "one timeout covers all attempts");
    }
    if source.retry_on.as_ref().is_some_and(|retry_on| !retry_on.http_status_codes.is_empty()) {
        validator.ignored(&path.fields("retryOn.httpStatusCodes"), "use the trigger 5xx or gateway-error");
    }
    if retry.options.attempts_per_priority > 0 {
        validator.ignored(&path.field("numAttemptsPerPriority"), "a service has no fallback");
    }
    Retry { codes: Vec::new(), ..retry }
}

/// Returns the base interval of the back-off, and its maximum if one is set.
fn backoff(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: Option<&api::BackOff>,
) -> (Duration, Option<Duration>) {
    let base = validator.period(&path.field("baseInterval"), source.and_then(|source| source.base_interval));
    let max = validator.period(&path.field("maxInterval"), source.and_then(|source| source.max_interval));
    if let (Some(base), Some(max)) = (base, max)
        && max < base
    {
        validator.invalid::<()>(&path.field("maxInterval"), "must not be less than baseInterval");
    }

    // The default must not exceed a configured maximum.
    let default_base = Retry::DEFAULT_BACKOFF.min(max.unwrap_or(Duration::MAX));
    (base.unwrap_or(default_base), max)
}

/// Returns the triggers and the HTTP statuses that cause a retry. The statuses apply only if `retryOn` lists no
/// triggers, or if `retriable-status-codes` is among them.
fn conditions(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::RetryOn,
) -> (Vec<RetryTrigger>, Vec<u16>) {
    if source.triggers.is_empty() {
        return (DEFAULT_TRIGGERS.to_vec(), source.http_status_codes.clone());
    }

    let triggers = validator.each(&path.field("triggers"), &source.triggers, trigger);
    if source.triggers.contains(&api::RetryTrigger::RetriableStatusCodes) {
        return (triggers, source.http_status_codes.clone());
    }
    if !source.http_status_codes.is_empty() {
        validator.ignored(&path.field("httpStatusCodes"), "triggers must include retriable-status-codes");
    }
    (triggers, Vec::new())
}

/// Converts one trigger. `retriable-status-codes` gives `None` without an error: it only enables the list of statuses.
fn trigger(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::RetryTrigger,
) -> Option<RetryTrigger> {
    Some(match source {
        api::RetryTrigger::ServerError => RetryTrigger::ServerError,
        api::RetryTrigger::GatewayError => RetryTrigger::GatewayError,
        api::RetryTrigger::Reset => RetryTrigger::Reset,
        api::RetryTrigger::ResetBeforeRequest => RetryTrigger::ResetBeforeRequest,
        api::RetryTrigger::ConnectFailure => RetryTrigger::ConnectFailure,
        // Envoy's `retriable-4xx` means just one status, 409 Conflict.
        api::RetryTrigger::RetriableClientError => RetryTrigger::Conflict,
        api::RetryTrigger::RefusedStream => RetryTrigger::RefusedStream,
        api::RetryTrigger::RetriableStatusCodes => return None,
        api::RetryTrigger::GrpcCancelled => RetryTrigger::GrpcStatus(GRPC_CANCELLED),
        api::RetryTrigger::GrpcDeadlineExceeded => RetryTrigger::GrpcStatus(GRPC_DEADLINE_EXCEEDED),
        api::RetryTrigger::GrpcResourceExhausted => RetryTrigger::GrpcStatus(GRPC_RESOURCE_EXHAUSTED),
        api::RetryTrigger::GrpcInternal => RetryTrigger::GrpcStatus(GRPC_INTERNAL),
        api::RetryTrigger::GrpcUnavailable => RetryTrigger::GrpcStatus(GRPC_UNAVAILABLE),
        api::RetryTrigger::Other(other) => return validator.unknown(path, other),
    })
}
