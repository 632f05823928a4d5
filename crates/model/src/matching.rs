//! The conditions under which a rule matches a request.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{HeaderName, Pattern, canonical_path};

/// One entry of a rule's `matches`; all of its predicates must hold.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Match {
    /// The path; an absent `path` is `Prefix("/")`.
    pub path: PathMatch,
    /// The method, compared exactly. `None` matches any method.
    pub method: Option<Arc<str>>,
    /// Conditions on headers, one for each name. If the route repeats a name, only its first condition counts.
    #[serde(default)]
    pub headers: Vec<HeaderMatch>,
    /// Conditions on query parameters, one for each name. If the route repeats a name, only its first condition counts.
    #[serde(default)]
    pub query: Vec<QueryMatch>,
    /// Cookies, from an HTTPRouteFilter. For precedence they count after headers and before query parameters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cookies: Vec<CookieMatch>,
}

/// A path condition. Paths are compared in canonical form, case-sensitively. GRPCRoutes use `Call`; HTTPRoutes use
/// the others.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PathMatch {
    /// Exactly this path: `/two/` is not `/two`.
    Exact(Arc<str>),
    /// A prefix of whole path segments: `/v2` matches `/v2` and `/v2/x`, but not `/v2x`. Stored without a trailing
    /// slash, so the root is empty.
    Prefix(Arc<str>),
    /// The whole path matches.
    Regex(Pattern),
    /// The path is that of a matching gRPC call.
    Call(CallMatch),
}

impl PathMatch {
    /// Whether a canonical path matches. This is the plain rule from the specification. Route tables get the same result
    /// faster, by using indexes.
    #[must_use]
    pub fn matches(&self, path: &str) -> bool {
        // A configured path without a canonical form is normally rejected earlier. If one gets here, it is used as it
        // is. It then matches no request, because a request's path is canonical.
        let canonical = |text| canonical_path(text).unwrap_or(Cow::Borrowed(text));
        match self {
            PathMatch::Exact(expected) => canonical(expected) == path,
            PathMatch::Prefix(prefix) => {
                let canonical_prefix = canonical(prefix);
                let prefix = canonical_prefix.strip_suffix('/').unwrap_or(&canonical_prefix);
                let Some(rest) = path.strip_prefix(prefix) else { return false };

                let is_root = prefix.is_empty();
                let ends_at_segment = rest.is_empty() || rest.starts_with('/');
                is_root || ends_at_segment
            }
            PathMatch::Regex(pattern) => pattern.matches(path.as_bytes()),
            PathMatch::Call(call) => call.matches(path),
        }
    }
}

/// A condition on the service and method of a gRPC call.
///
/// Source: GRPCMethodMatch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CallMatch {
    /// The condition on the service's name, which includes its package. `None` matches any service.
    pub service: Option<ValueMatch>,
    /// The condition on the method's name. `None` matches any method.
    pub method: Option<ValueMatch>,
}

impl fmt::Display for CallMatch {
    /// Writes the condition like a call's path, with `*` for any name and `~` before a regular expression.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for name_condition in [&self.service, &self.method] {
            match name_condition {
                None => f.write_str("/*")?,
                Some(ValueMatch::Exact(text)) => write!(f, "/{text}")?,
                Some(ValueMatch::Regex(pattern)) => write!(f, "/~{}", pattern.as_str())?,
            }
        }
        Ok(())
    }
}

impl CallMatch {
    /// The service and method of a path. `None` if it is not a gRPC path.
    ///
    /// Source: gRPC over HTTP2, "Requests": `Path → ":path" "/" Service-Name "/" {method name}`.
    #[must_use]
    pub fn split(path: &str) -> Option<(&str, &str)> {
        let (service, method) = path.strip_prefix('/')?.rsplit_once('/')?;
        if service.is_empty() || method.is_empty() {
            return None;
        }
        Some((service, method))
    }

    /// Whether a canonical path matches. Without a service and a method, every path does.
    #[must_use]
    pub fn matches(&self, path: &str) -> bool {
        if self.service.is_none() && self.method.is_none() {
            return true;
        }
        let Some((service, method)) = CallMatch::split(path) else { return false };

        self.service.as_ref().is_none_or(|condition| condition.matches(service.as_bytes()))
            && self.method.as_ref().is_none_or(|condition| condition.matches(method.as_bytes()))
    }
}

/// A required header.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HeaderMatch {
    /// The header's name.
    pub name: HeaderName,
    /// The condition on its value. Repeated headers are joined by commas first (RFC 9110 §5.3).
    pub value: ValueMatch,
}

/// A required query parameter. If it is repeated, the first one counts.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct QueryMatch {
    /// The parameter's name, compared exactly after percent-decoding.
    pub name: Arc<str>,
    /// The condition on its value, after percent-decoding.
    pub value: ValueMatch,
}

/// A required cookie. If it is repeated, the first one counts.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CookieMatch {
    /// The cookie's name, compared exactly.
    pub name: Arc<str>,
    /// The condition on its value, without enclosing quotes.
    pub value: ValueMatch,
}

/// A condition on a value.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ValueMatch {
    /// Exactly this value.
    Exact(Arc<str>),
    /// The whole value matches.
    Regex(Pattern),
}

impl ValueMatch {
    /// Whether a value matches.
    #[must_use]
    pub fn matches(&self, value: &[u8]) -> bool {
        match self {
            ValueMatch::Exact(text) => text.as_bytes() == value,
            ValueMatch::Regex(pattern) => pattern.matches(value),
        }
    }

    /// The value, or the regular expression.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            ValueMatch::Exact(text) => text,
            ValueMatch::Regex(pattern) => pattern.as_str(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grpc_path_has_a_service_and_a_method() {
        assert_eq!(CallMatch::split("/a.b.C/Get"), Some(("a.b.C", "Get")));
        assert_eq!(CallMatch::split("/a/b/Get"), Some(("a/b", "Get")));
        for path in ["/", "/a", "/a/", "//b", "a/b", "*", ""] {
            assert_eq!(CallMatch::split(path), None, "{path:?}");
        }
    }

    #[test]
    fn an_unset_service_or_method_matches_any() {
        let exact = |text: &str| Some(ValueMatch::Exact(text.into()));
        let service = CallMatch { service: exact("a.C"), method: None };
        assert!(service.matches("/a.C/Get") && !service.matches("/a.D/Get") && !service.matches("/a.C"));
        let method = CallMatch { service: None, method: exact("Get") };
        assert!(method.matches("/a.C/Get") && !method.matches("/a.C/get"));
        assert!(CallMatch::default().matches("/anything"));
        let pattern = CallMatch { service: Pattern::new("a\\..*").ok().map(ValueMatch::Regex), method: None };
        assert!(pattern.matches("/a.C/Get") && !pattern.matches("/b.a.C/Get"));
    }
}
