//! Which responses and failures a retry policy covers.

use portcullis_filters::grpc;
use portcullis_http1::ResponseHead;
use portcullis_model::{ResendPolicy, Retry, RetryTrigger};

use crate::error::{ProxyError, Replay, Source, Stage};
use crate::reason::Reason;

/// The gRPC status UNAVAILABLE. In a response head it means that the call was not processed.
const GRPC_UNAVAILABLE: u8 = 14;

/// Whether a response is to be retried.
pub(super) fn covers_response(policy: &Retry, response: &ResponseHead, is_idempotent: bool) -> bool {
    let status = response.status();
    if policy.codes.contains(&status) {
        return true;
    }
    if resend_policy(policy, is_idempotent).is_some_and(|resend| resend.codes.contains(&status)) {
        return true;
    }

    // Apart from the status codes above, a policy without triggers retries only a gRPC `UNAVAILABLE`.
    let grpc_status = grpc::status(&response.fields);
    let triggers =
        policy.options.triggers.as_deref().unwrap_or(&[RetryTrigger::GrpcStatus(GRPC_UNAVAILABLE)]);
    triggers.iter().any(|trigger| match trigger {
        RetryTrigger::ServerError => status >= 500,
        RetryTrigger::GatewayError => matches!(status, 502..=504),
        RetryTrigger::Conflict => status == 409,
        RetryTrigger::GrpcStatus(code) => grpc_status == Some(*code),
        RetryTrigger::Reset
        | RetryTrigger::ResetBeforeRequest
        | RetryTrigger::ConnectFailure
        | RetryTrigger::RefusedStream => false,
    })
}

/// Whether an attempt that got no response is to be retried. The policy's `resend` settings are checked first. Apart from
/// those, a policy without triggers retries if the backend cannot have processed the request, or if an idempotent
/// request timed out.
pub(super) fn covers_failure(policy: &Retry, error: &ProxyError, is_idempotent: bool) -> bool {
    let is_resent = resend_policy(policy, is_idempotent).is_some_and(|resend| match error.reason {
        Reason::UpstreamReset => resend.after_reset,
        Reason::Idle => resend.after_timeout,
        _ => false,
    });
    if is_resent {
        return true;
    }

    let is_connect = error.stage == Stage::Connect;
    let is_refused = matches!(error.replay, Replay::Unprocessed | Replay::ConnectionLimit);
    let Some(triggers) = &policy.options.triggers else {
        return is_connect || is_refused || (error.reason == Reason::BackendTimeout && is_idempotent);
    };

    // As in Envoy, the triggers for 5xx and gateway errors also cover an attempt that got no response at all.
    error.source_of_fault == Source::Upstream
        && triggers.iter().any(|trigger| match trigger {
            RetryTrigger::ServerError | RetryTrigger::GatewayError | RetryTrigger::Reset => true,
            RetryTrigger::ResetBeforeRequest => error.replay == Replay::NothingSent,
            RetryTrigger::ConnectFailure => is_connect,
            RetryTrigger::RefusedStream => is_refused,
            RetryTrigger::Conflict | RetryTrigger::GrpcStatus(_) => false,
        })
}

/// The settings for resending a request that an endpoint may have processed, if they apply to the request's method.
fn resend_policy(policy: &Retry, is_idempotent: bool) -> Option<&ResendPolicy> {
    policy.options.resend.as_ref().filter(|resend| is_idempotent || resend.any_method)
}
