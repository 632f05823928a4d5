//! Records what a trace could not evaluate. A trace has only the manifests and the request, but the real outcome may
//! also depend on such things as the state of a rate limit or the code of an extension. Each such thing is *unjudged*,
//! and is reported so that the user knows which part of the explanation may be wrong.
//!
//! A *protection* is a filter that may deny a request, such as authentication.

use serde::{Serialize, Serializer};

/// Something that the trace cannot evaluate. The trace goes on as if it had no effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Unjudged {
    pub(crate) cause: Cause,
    /// What may happen, as a sentence.
    pub(crate) message: String,
    #[serde(skip)]
    pub(crate) scope: Scope,
}

/// What is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// The query has no client address.
    ClientAddress,
    /// The query does not say which headers a protection sets.
    Granted,
    Csrf,
    ErrorPages,
    Extensions,
    FaultInjection,
    /// A value that the proxy makes for each request, such as its ID.
    GeneratedValues,
    GeoIp,
    Oidc,
    Patches,
    RateLimits,
    Sessions,
    Upgrades,
}

/// The part of an explanation that may be wrong. The order of the variants matters to `includes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    /// The `Location` of a local reply.
    Location,
    /// The status and `Location` of a local reply.
    Response,
    /// The host and path that backends receive, or that a redirect is made from.
    Target,
    /// Which of the rule's backends gets the request.
    Backends,
    /// All of the above, and whether the request is forwarded at all.
    Outcome,
    /// The outcome, and also which protections the request meets.
    Protections,
    /// The outcome and the protections, and also which rule takes the request.
    Rule,
}

impl Cause {
    /// The causes that a case in a test file may declare to ignore. No further input can resolve them. `ClientAddress`
    /// and `Granted` are not among them, because the user can resolve those by giving the missing input.
    pub(crate) const IGNORABLE: [Cause; 11] = [
        Cause::Csrf,
        Cause::ErrorPages,
        Cause::Extensions,
        Cause::FaultInjection,
        Cause::GeneratedValues,
        Cause::GeoIp,
        Cause::Oidc,
        Cause::Patches,
        Cause::RateLimits,
        Cause::Sessions,
        Cause::Upgrades,
    ];

    /// The cause's name in test files and in JSON, which is stable.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Cause::ClientAddress => "clientAddress",
            Cause::Granted => "granted",
            Cause::Csrf => "csrf",
            Cause::ErrorPages => "errorPages",
            Cause::Extensions => "extensions",
            Cause::FaultInjection => "faultInjection",
            Cause::GeneratedValues => "generatedValues",
            Cause::GeoIp => "geoIP",
            Cause::Oidc => "oidc",
            Cause::Patches => "patches",
            Cause::RateLimits => "rateLimits",
            Cause::Sessions => "sessions",
            Cause::Upgrades => "upgrades",
        }
    }
}

impl Serialize for Cause {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl Scope {
    /// Whether doubt about this part is also doubt about `other`.
    pub(crate) fn includes(self, other: Scope) -> bool {
        match self {
            // These include every variant that is declared before them.
            Scope::Rule | Scope::Protections | Scope::Outcome | Scope::Response => other <= self,
            Scope::Target => matches!(other, Scope::Target | Scope::Location),
            Scope::Backends | Scope::Location => other == self,
        }
    }
}

impl Unjudged {
    pub(super) fn new(cause: Cause, scope: Scope, message: impl Into<String>) -> Unjudged {
        Unjudged { cause, message: message.into(), scope }
    }

    /// Notes that a part of the configuration reads an input that the trace does not know. `reader` names that part,
    /// and becomes the start of the message, such as "a snippet".
    pub(super) fn unknown_input(reader: &str, cause: Cause, scope: Scope) -> Unjudged {
        let input = match cause {
            Cause::ClientAddress => "the client's address",
            Cause::Granted => "a header that a protection sets",
            Cause::GeoIp => "the client's location",
            _ => "a value that the proxy generates",
        };
        Unjudged::new(cause, scope, format!("{reader} depends on {input}"))
    }
}
