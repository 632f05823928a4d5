//! The categories of protections.

use std::fmt;

use serde::{Serialize, Serializer};

use crate::{FilterKind, ProtectionKind};

/// What a protection does. A protection can take the place of another of its category, as OIDC can replace a password.
///
/// The variants are in the order of their names in output, so that categories sort by those names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ProtectionCategory {
    /// Rejects mutating requests from other origins.
    CsrfCheck,
    /// Redirects plaintext requests to HTTPS.
    HttpsRedirect,
    /// Requires a password, key, token or login, or the consent of a service.
    Authentication,
    /// Allows or denies by rules, such as a list of addresses.
    Authorization,
    /// TLS to every backend.
    BackendTls,
    /// A route's limit on the size of request bodies. Only a comparison reports it, since no engine has to treat such a
    /// rule as protected.
    BodyLimit,
    /// Requires a client certificate.
    ClientCertificate,
    /// Lets no request pass: a direct response with an error, or a protection that cannot be enforced.
    Denial,
    /// Authorization denies what no rule allows. This can be lost while authorization stays.
    DenialByDefault,
    /// A user's code, which may deny requests.
    Extension,
    /// Limits the rate or the number of requests.
    RateLimit,
    /// What a route or its parent [requires](crate::Requirements). Only a comparison of configurations reports it.
    Requirement,
    /// Browsers keep other sites from reading the responses to a user's credentials. This is lost if CORS allows that
    /// for any origin. Only a comparison reports it.
    SameOriginPolicy,
    /// Directives of nginx that may keep a request or a header from the backend.
    Snippet,
}

impl ProtectionCategory {
    /// The category's name in the output of `diff` and on the dashboard. It never changes.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::CsrfCheck => "CSRF check",
            Self::HttpsRedirect => "HTTPS redirect",
            Self::Authentication => "authentication",
            Self::Authorization => "authorization",
            Self::BackendTls => "backend TLS",
            Self::BodyLimit => "body limit",
            Self::ClientCertificate => "client certificate",
            Self::Denial => "denial",
            Self::DenialByDefault => "denial by default",
            Self::Extension => "extension",
            Self::RateLimit => "rate limit",
            Self::Requirement => "requirement",
            Self::SameOriginPolicy => "same-origin policy",
            Self::Snippet => "snippet",
        }
    }

    /// Whether protections of this category decide who has access. Any client can pass those of the other categories,
    /// by sending the right request slowly enough.
    #[must_use]
    pub const fn decides_access(self) -> bool {
        match self {
            Self::Authentication
            | Self::Authorization
            | Self::ClientCertificate
            | Self::Denial
            | Self::DenialByDefault
            | Self::Extension => true,
            Self::CsrfCheck
            | Self::HttpsRedirect
            | Self::BackendTls
            | Self::BodyLimit
            | Self::RateLimit
            | Self::Requirement
            | Self::SameOriginPolicy
            | Self::Snippet => false,
        }
    }
}

impl fmt::Display for ProtectionCategory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for ProtectionCategory {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(self.as_str())
    }
}

impl FilterKind {
    /// Whether a filter of this kind may ask a visitor to log in: for a password, or by a redirect.
    #[must_use]
    #[doc(hidden)]
    pub const fn may_ask_for_login(self) -> bool {
        matches!(self, FilterKind::Auth | FilterKind::BasicAuth | FilterKind::Oidc | FilterKind::ForwardAuth)
    }

    /// How filters of this kind restrict which requests reach the backend. `None` if they do not. This is a coarser
    /// form of the kind's category, by which metrics are grouped.
    #[inline]
    #[must_use]
    pub const fn protection(self) -> Option<ProtectionKind> {
        match self.protection_category() {
            None => None,
            Some(ProtectionCategory::Extension) => Some(ProtectionKind::Extension),
            // Only a policy's rate limits are optional. The others count as checks of the request.
            Some(ProtectionCategory::RateLimit) if self.is_optional() => Some(ProtectionKind::RateLimit),
            Some(category) if category.decides_access() => Some(ProtectionKind::Auth),
            Some(_) => Some(ProtectionKind::RequestCheck),
        }
    }
}
