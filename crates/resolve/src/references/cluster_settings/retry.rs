//! Converts `retry`, for rules that have none of their own and for the services that filters call.

use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_api::cluster_settings::retry as api;
use portcullis_model::{Retry, RetryOptions, RetryTrigger};

use crate::base::validator::Validator;

const GRPC_CANCELLED: u8 = 1;
const GRPC_DEADLINE_EXCEEDED: u8 = 4;
const GRPC_RESOURCE_EXHAUSTED: u8 = 8;
const GRPC_INTERNAL: u8 = 13;
const GRPC_UNAVAILABLE: u8 = 14;

/// Source: `Retry.retryOn` field documentation.
const DEFAULT_TRIGGERS: [RetryTrigger; 4] = [
    RetryTrigger::ConnectFailure,
    RetryTrigger::RefusedStream,
    RetryTrigger::GrpcStatus(GRPC_UNAVAILABLE),
    RetryTrigger::GrpcStatus(GRPC_CANCELLED),
];
const DEFAULT_STATUS: u16 = 503;
const DEFAULT_RETRIES: u32 = 2;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PolicyRetry {
    pub(crate) retry: Retry,
    /// How long each attempt waits for the response head.
    pub(crate) timeout: Option<Duration>,
}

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
            .and_then(|per_retry| Some(per_retry.timeout?.get()))
            .filter(|timeout| !timeout.is_zero()),
    }
}

/// The policy for the requests that a filter sends to a service. Envoy has neither statuses nor a timeout per attempt for those.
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

/// The base interval and the maximum.
fn backoff(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: Option<&api::BackOff>,
) -> (Duration, Option<Duration>) {
    let base = validator.period(&path.field("baseInterval"), source.and_then(|source| source.base_interval));
    let max = validator.period(&path.field("maxInterval"), source.and_then(|source| source.max_interval));
    if base.zip(max).is_some_and(|(base, max)| max < base) {
        validator.invalid::<()>(&path.field("maxInterval"), "must not be less than baseInterval");
    }
    (base.unwrap_or(Retry::DEFAULT_BACKOFF.min(max.unwrap_or(Duration::MAX))), max)
}

/// The triggers and the statuses. The statuses count if there are no triggers, or `retriable-status-codes` is one.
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
