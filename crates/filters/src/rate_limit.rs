//! What local and global rate limits share: selecting requests, and telling clients their quota.

mod buckets;
mod client;
mod concurrency;
mod global;
mod local;
mod selector;

use portcullis_http1::RequestHead;
use portcullis_model::{Listener, RateLimitRule, Reason};

pub(crate) use self::client::ClientRateLimitFilter;
pub(crate) use self::global::GlobalRateLimitFilter;
pub(crate) use self::local::LocalRateLimitFilter;
use crate::filter::LocalReply;
use crate::header_edits::HeaderAction::Set;
use crate::header_edits::HeaderEdits;
pub(crate) use concurrency::ConcurrencyLimitFilter;

/// The state of a limit after a request was counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Quota {
    /// The requests allowed per unit.
    limit: u32,
    /// The requests that would be allowed now.
    remaining: u32,
    /// For a local limit, the seconds until `remaining` is no longer 0. For a global limit, the seconds until the
    /// service resets its counter.
    reset: u64,
    /// Whether the request exceeded the limit.
    is_exceeded: bool,
}

impl Quota {
    /// Adds the `x-ratelimit-*` headers to the response. `policies` is text that describes the limit's time windows. It
    /// may be empty, and is appended to the value of `x-ratelimit-limit`.
    ///
    /// Source: draft-polli-ratelimit-headers-03, with Envoy's `x-` prefix.
    fn add_headers(self, policies: &str, response_edits: &mut HeaderEdits) {
        let mut number = itoa::Buffer::new();
        let mut set = |name: &str, value: &str| response_edits.push(Set, name.as_bytes(), value.as_bytes());
        if policies.is_empty() {
            set("x-ratelimit-limit", number.format(self.limit));
        } else {
            set("x-ratelimit-limit", &format!("{}{policies}", self.limit));
        }
        set("x-ratelimit-remaining", number.format(self.remaining));
        set("x-ratelimit-reset", number.format(self.reset));
    }
}

/// Whether responses get the `x-ratelimit-*` headers. The rule's setting wins, and otherwise the listener's applies.
fn sends_headers(rule: Option<&RateLimitRule>, listener: &Listener) -> bool {
    rule.and_then(|rule| rule.response_headers).unwrap_or(!listener.client.headers.omit_rate_limit_headers)
}

/// The 429 response. `reset` is the time until a request would pass, in seconds, or `None` for no Retry-After.
fn too_many_requests(request: &RequestHead, message: &'static str, reset: Option<u64>) -> LocalReply {
    let mut reply = LocalReply::error(request, 429, Reason::RateLimited, message);
    if let Some(seconds) = reset {
        reply.headers.push(b"retry-after", itoa::Buffer::new().format(seconds.max(1)).as_bytes());
    }
    reply
}
