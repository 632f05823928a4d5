//! The names of earlier releases, for code that still uses them.

use std::sync::Arc;

use crate::{
    BasicAuthentication, CaSet, CallMatch, Endpoint, ExternalAuth, HeaderName, Listener, ListenerOptions,
    Locality, MirrorShare, Port, Rule, RuleExtras, RuleOptions, SamplingFraction, Selection, ValueMatch,
};

#[doc(hidden)]
#[deprecated(note = "renamed to `ListenerOptions`")]
pub type Tuning = ListenerOptions;

#[doc(hidden)]
#[deprecated(note = "renamed to `SamplingFraction`")]
pub type Share = SamplingFraction;

#[doc(hidden)]
#[deprecated(note = "renamed to `ListOrWildcard`")]
pub type Listed<T> = crate::ListOrWildcard<T>;

#[doc(hidden)]
#[deprecated(note = "renamed to `NamedTlsValue`")]
pub use crate::NamedTlsValue as Named;

impl CaSet {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_pinned`")]
    pub fn names_itself(&self, leaf: &[u8], now: i64) -> bool {
        self.is_pinned(leaf, now)
    }
}

impl CallMatch {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `matches`")]
    pub fn takes(&self, path: &str) -> bool {
        self.matches(path)
    }
}

impl ExternalAuth {
    #[doc(hidden)]
    #[deprecated(note = "only listed headers are copied; see `removes_returned_headers`")]
    pub fn copies_all_headers(&self) -> bool {
        false
    }
}

impl HeaderName {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_hop_by_hop_or_framing`")]
    pub fn is_the_senders(&self) -> bool {
        self.is_hop_by_hop_or_framing()
    }
}

impl ListenerOptions {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_default`")]
    pub fn is_usual(&self) -> bool {
        self.is_default()
    }
}

impl MirrorShare {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `samples`")]
    pub fn takes(self, random: u64) -> bool {
        self.samples(random)
    }
}

impl Port {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `serves_http3`")]
    pub fn speaks_quic(&self) -> bool {
        self.serves_http3()
    }
}

impl SamplingFraction {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `samples`")]
    pub fn takes(self, random: u64) -> bool {
        self.samples(random)
    }
}

impl Selection {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `includes`")]
    pub fn takes(self, endpoint: &Endpoint, at: &Locality) -> bool {
        self.includes(endpoint, at)
    }
}

impl ValueMatch {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `matches`")]
    pub fn takes(&self, value: &[u8]) -> bool {
        self.matches(value)
    }
}

impl crate::FilterKind {
    #[doc(hidden)]
    #[deprecated(note = "use `VARIANTS`, which also has the newer kinds")]
    pub const ALL: [Self; 26] = match Self::VARIANTS.first_chunk() {
        Some(released) => *released,
        None => unreachable!(),
    };
}

impl RuleOptions {
    #[doc(hidden)]
    #[deprecated(note = "use `parse_extras`: this gives the defaults for extras that cannot be parsed")]
    pub fn extras(&self) -> RuleExtras {
        self.parse_extras().unwrap_or_default()
    }
}

impl Rule {
    #[doc(hidden)]
    #[deprecated(note = "use `parse_extras`: this gives the defaults for extras that cannot be parsed")]
    pub fn extras(&self) -> RuleExtras {
        self.parse_extras().unwrap_or_default()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `keeps_accept_encoding`, with the result of `parse_extras`")]
    pub fn forwards_accept_encoding(&self) -> bool {
        self.keeps_accept_encoding(&self.parse_extras().unwrap_or_default())
    }
}

impl BasicAuthentication {
    #[doc(hidden)]
    #[deprecated(note = "use `challenge_realm`, with the result of `Rule::parse_extras`")]
    pub fn realm(&self, rule: Option<&Rule>) -> Arc<str> {
        let extras = rule.and_then(|rule| rule.parse_extras().ok());
        self.challenge_realm(&extras.unwrap_or_default())
    }
}

impl Listener {
    #[doc(hidden)]
    #[deprecated(note = "use `parse_alpn_protocols`: this ignores a list that cannot be parsed")]
    pub fn alpn_protocols(&self) -> Vec<Arc<str>> {
        self.parse_alpn_protocols().unwrap_or_else(|_| self.http_alpn_protocols())
    }
}
