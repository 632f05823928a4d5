//! Sends a request when the `Pacer` allows it, and repeats it if the API server asks for that with `Retry-After`.
//!
//! The pacer limits how many requests are in flight. Each of them holds one *slot*.

#[cfg(test)]
mod tests;

use std::pin::pin;
use std::time::Duration;

use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{Response, StatusCode};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use tower::BoxError;

use super::pacer::{Pacer, Priority, THROTTLED};
use crate::limits::{
    DEFAULT_RETRY_AFTER, MAX_RETRY_AFTER, MAX_SLOT_TIME, THROTTLED_RETRY_TIME, UNAVAILABLE_RETRY_TIME,
};

/// The `reason` of the Status with which a throttled request fails.
pub(crate) const THROTTLED_REASON: &str = "Throttled";

/// How a request ended.
pub(super) enum Outcome<B> {
    Response(Response<B>),
    /// The request was throttled for too long. Holds the Kubernetes Status to fail it with, in JSON.
    Throttled(String),
}

/// Sends a request by calling `attempt`. Repeats it while the API server throttles us or is briefly unavailable. All
/// delays add up to one total. That total is limited by `THROTTLED_RETRY_TIME` if the latest response was throttled, and
/// by `UNAVAILABLE_RETRY_TIME` otherwise.
pub(super) async fn send<B, F>(
    pacer: &Pacer,
    priority: Priority,
    attempt: impl Fn() -> F,
) -> Result<Outcome<B>, BoxError>
where
    F: Future<Output = Result<Response<B>, BoxError>>,
{
    let mut waited = Duration::ZERO;
    loop {
        let response = send_paced(pacer, priority, &attempt).await?;
        let mut delay = retry_after(&response).unwrap_or(DEFAULT_RETRY_AFTER);

        if is_throttled(&response) {
            if priority == Priority::Lease {
                // The API server may ask for a delay of up to 32 seconds, but the leader's Lease expires after 15. So a request
                // for the Lease is repeated sooner.
                delay = DEFAULT_RETRY_AFTER;
            }
            if waited + delay > THROTTLED_RETRY_TIME {
                // We give up, and the caller will retry on its own schedule. The pause keeps that retry from coming too soon.
                if priority == Priority::Write {
                    pacer.pause_writes(delay);
                }
                return Ok(Outcome::Throttled(throttled_status(delay)));
            }
        } else {
            let may_retry = is_briefly_unavailable(&response) && waited + delay <= UNAVAILABLE_RETRY_TIME;
            if !may_retry {
                return Ok(Outcome::Response(response));
            }
        }

        drop(response);
        waited += delay;
        // The jitter keeps requests that were rejected together from being repeated together.
        sleep(delay + DEFAULT_RETRY_AFTER.mul_f32(fastrand::f32() / 4.0)).await;
    }
}

/// Makes one attempt once the pacer grants a slot, and tells the pacer whether it was throttled.
async fn send_paced<B, F>(
    pacer: &Pacer,
    priority: Priority,
    attempt: impl Fn() -> F,
) -> Result<Response<B>, BoxError>
where
    F: Future<Output = Result<Response<B>, BoxError>>,
{
    let slot = pacer.acquire(priority).await;
    let sent_at = Instant::now();
    let mut pending = pin!(attempt());

    let response = match timeout(MAX_SLOT_TIME, &mut pending).await {
        Ok(response) => response?,
        // The request is slow, for example because a webhook hangs. We keep waiting for it but free its slot, so that a few
        // hanging requests cannot hold up all others. The pacer counts it as accepted, since it has not been rejected so far.
        Err(_) => {
            pacer.accepted();
            drop(slot);
            pending.await?
        }
    };

    if is_throttled(&response) {
        pacer.throttled(sent_at);
    } else {
        pacer.accepted();
    }
    Ok(response)
}

/// Whether the API server's rate limiter (API Priority and Fairness) has rejected the request. Its 429 has a plain text body.
///
/// A 429 with a JSON body is not throttling. It is about one resource, for example one that the API server has not cached yet.
fn is_throttled<B>(response: &Response<B>) -> bool {
    let content_type = response.headers().get(CONTENT_TYPE);
    let is_json = content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/json"));
    response.status() == StatusCode::TOO_MANY_REQUESTS && !is_json
}

fn is_briefly_unavailable<B>(response: &Response<B>) -> bool {
    matches!(response.status().as_u16(), 429 | 503 | 504) && retry_after(response).is_some()
}

/// The response's `Retry-After` in seconds, clamped to the delays that we accept.
fn retry_after<B>(response: &Response<B>) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds).clamp(DEFAULT_RETRY_AFTER, MAX_RETRY_AFTER))
}

/// The Kubernetes Status, in JSON, with which a throttled request fails.
fn throttled_status(retry_after: Duration) -> String {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 429,
        "reason": THROTTLED_REASON, "message": THROTTLED, "details": {"retryAfterSeconds": retry_after.as_secs()},
    });
    status.to_string()
}
