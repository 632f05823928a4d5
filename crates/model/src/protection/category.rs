//! The categories of protections. A *protection* is anything that keeps some requests from a backend. Categories let us
//! compare two configurations, as the `diff` command does, without caring which filter provides a protection.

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
    /// Requires a password, key, token or login, or the approval of an authorization service.
    Authentication,
    /// Allows or denies by rules, such as a list of addresses.
    Authorization,
    /// TLS to every backend.
    BackendTls,
    /// A route's limit on the size of request bodies. Comparisons of configurations report its loss. But engines do not
    /// treat a rule as protected just because it has such a limit.
    BodyLimit,
    /// Requires a client certificate.
    ClientCertificate,
    /// Lets no request pass: a direct response with an error, or a protection that cannot be enforced.
    Denial,
    /// Authorization denies every request that no rule allows. This is a category of its own because an edit can turn an
    /// allow list into a deny list, which loses this protection while `Authorization` remains.
    DenialByDefault,
    /// A user's code, which may deny requests.
    Extension,
    /// Limits the rate or the number of requests.
    RateLimit,
    /// A route or its parent [requires](crate::Requirements) certain protections. No filter has this category. It appears
    /// only when a comparison of configurations finds that such a requirement was dropped.
    Requirement,
    /// Browsers keep other sites' scripts from reading responses to requests with a user's cookies. This protection is
    /// lost if CORS allows credentials for any origin. It appears only in comparisons of configurations.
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

    /// Whether protections of this category are meant to decide who has access. The other categories check the form, the
    /// transport or the rate of requests. `Snippet` counts among those, although a snippet can also deny a client.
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
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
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
    /// form of the kind's `ProtectionCategory`. Metrics are grouped by it.
    #[inline]
    #[must_use]
    pub const fn protection(self) -> Option<ProtectionKind> {
        match self.protection_category() {
            None => None,
            Some(ProtectionCategory::Extension) => Some(ProtectionKind::Extension),
            // `is_optional` means that a proxy may serve the rule without the filter. Among rate limits, that is true only of
            // a policy's. Those of an Ingress fall through to `RequestCheck`.
            Some(ProtectionCategory::RateLimit) if self.is_optional() => Some(ProtectionKind::RateLimit),
            Some(category) if category.decides_access() => Some(ProtectionKind::Auth),
            Some(_) => Some(ProtectionKind::RequestCheck),
        }
    }
}
