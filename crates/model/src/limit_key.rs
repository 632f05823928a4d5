//! Custom keys for the rate limits of an Ingress, like the key argument of nginx's `limit_req_zone`. Requests with the
//! same key share a token bucket.

use serde::{Deserialize, Serialize};

use crate::{Directive, Origin, Template, TemplatePart};

/// Gives a [`ClientRateLimit`] a bucket for each value of a template, instead of one for each client address.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
#[doc(hidden)]
pub struct LimitKey {
    /// Identifies the limit that this key is for: it equals that limit's [`ClientRateLimit::owner`].
    pub zone: Origin,
    /// The `set` and `if` directives that define the variables of `value`.
    pub directives: Vec<Directive>,
    /// The template whose value selects a request's bucket. A request for which it is empty is not limited.
    pub value: Template,
}

impl LimitKey {
    /// Whether the key includes the client's address, so that two clients never share a bucket.
    #[must_use]
    pub fn has_client(&self) -> bool {
        self.value.0.contains(&TemplatePart::ClientIp)
    }

    /// Whether the key includes the host, so that two hosts never share a bucket.
    #[must_use]
    pub fn has_host(&self) -> bool {
        self.value.0.contains(&TemplatePart::Host)
    }

    /// Whether the key consists of nothing but fixed text, the client's address and the host.
    #[must_use]
    pub fn is_basic(&self) -> bool {
        self.value.0.iter().all(is_always_present)
    }

    /// Whether some requests may have an empty key, and so no limit.
    pub(crate) fn may_be_empty(&self) -> bool {
        !self.value.0.iter().any(is_always_present)
    }
}

/// Whether a part of a key has a value for every request. That is so for fixed text, the client's address and the host.
fn is_always_present(part: &TemplatePart) -> bool {
    matches!(part, TemplatePart::Text(_) | TemplatePart::ClientIp | TemplatePart::Host)
}
