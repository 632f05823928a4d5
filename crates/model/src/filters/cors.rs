//! The CORS filter.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{HeaderName, Pattern};

/// Which cross-origin requests browsers may make.
///
/// Source: HTTPCORSFilter field documentation, GEP-1767, and `SecurityPolicy.spec.cors`; the protocol is that of the Fetch standard.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cors {
    /// The allowed origins.
    pub origins: Origins,
    /// Whether credentials, such as cookies and client certificates, are allowed. If so, no response header may be
    /// `*`.
    pub credentials: bool,
    /// The allowed methods, in addition to GET, HEAD and POST.
    pub methods: ListOrWildcard<Arc<str>>,
    /// The allowed request headers, in addition to the CORS-safelisted ones.
    pub request_headers: ListOrWildcard<HeaderName>,
    /// The response headers that scripts may read.
    pub exposed_headers: ListOrWildcard<HeaderName>,
    /// How long browsers may cache a preflight response, in seconds. With `None`, each browser uses its default.
    pub max_age: Option<u32>,
}

/// A list, or the wildcard.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ListOrWildcard<T> {
    /// Everything: `*`.
    All,
    /// Only the listed items. The list may be empty.
    Only(Vec<T>),
}

/// The allowed origins.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Origins {
    /// All origins: `*`.
    Any,
    /// The origins that match one of these patterns.
    Matching(Vec<OriginPattern>),
    /// The origins that match one of a SecurityPolicy's globs. `Access-Control-Allow-Origin` echoes the request's origin,
    /// even if the glob is `*`.
    Globs(Vec<OriginGlob>),
    /// The origins that match one of an Ingress's globs, by [`OriginGlob::matches_label`].
    /// `Access-Control-Allow-Origin` echoes the request's origin.
    LabelGlobs(Vec<OriginGlob>),
    /// The origins that match one of a SecurityPolicy's globs or regular expressions. No regular expression admits an
    /// origin with a comma.
    GlobsAndRegexes {
        /// The globs, which match as in [`Origins::Globs`].
        globs: Vec<OriginGlob>,
        /// The regular expressions, which must match the whole origin. Never empty.
        regexes: Vec<Pattern>,
    },
}

/// An origin as a SecurityPolicy or an Ingress writes it. It is compared as text, in which one `*` is a wildcard. What
/// the wildcard stands for depends on the source: see `matches` for a SecurityPolicy, and `matches_label` for an Ingress.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct OriginGlob(Arc<str>);

impl OriginGlob {
    /// The glob with this text. Only the first `*` is a wildcard.
    #[must_use]
    pub fn new(text: &str) -> OriginGlob {
        OriginGlob(text.into())
    }

    /// The glob as written.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the glob matches the value of an `Origin` header. The wildcard does not match a comma. If the header is
    /// repeated, its values are joined by commas, and the wildcard must not span two of them.
    #[must_use]
    pub fn matches(&self, origin: &[u8]) -> bool {
        let Some((prefix, suffix)) = self.0.split_once('*') else { return origin == self.0.as_bytes() };
        let Some(rest) = origin.strip_prefix(prefix.as_bytes()) else { return false };
        let Some(wildcard_part) = rest.strip_suffix(suffix.as_bytes()) else { return false };
        !wildcard_part.contains(&b',')
    }

    /// Whether the glob matches an origin by the rules of an Ingress: case is ignored, and the wildcard stands for
    /// exactly one DNS label.
    #[must_use]
    pub fn matches_label(&self, origin: &[u8]) -> bool {
        let Some((prefix, suffix)) = self.0.split_once('*') else {
            return origin.eq_ignore_ascii_case(self.0.as_bytes());
        };

        let Some((start, rest)) = origin.split_at_checked(prefix.len()) else { return false };
        let Some((label, end)) = rest.split_at_checked(rest.len().saturating_sub(suffix.len())) else {
            return false;
        };

        let is_label =
            !label.is_empty() && label.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'-');
        start.eq_ignore_ascii_case(prefix.as_bytes())
            && end.eq_ignore_ascii_case(suffix.as_bytes())
            && is_label
    }
}

/// An allowed origin of a route's CORS filter: a scheme, a host and a port. The host may begin with a wildcard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OriginPattern {
    /// `http` or `https`.
    scheme: Arc<str>,
    host: OriginHost,
    port: u16,
}

/// The host of an `OriginPattern`.
#[derive(Clone, Debug, PartialEq, Eq)]
enum OriginHost {
    /// `*`, which matches every host.
    Any,
    /// What follows the `*` of a host such as `*.example.com`, in lower case. The wildcard matches one or more labels.
    Suffix(Arc<str>),
    /// A host without a wildcard, in lower case.
    Exact(Arc<str>),
}

impl Origins {
    /// The regular expressions among the allowed origins.
    #[must_use]
    pub fn regexes(&self) -> &[Pattern] {
        match self {
            Origins::GlobsAndRegexes { regexes, .. } => regexes,
            Origins::Any | Origins::Matching(_) | Origins::Globs(_) | Origins::LabelGlobs(_) => &[],
        }
    }
}

impl Cors {
    /// Whether this value of the Origin header is allowed.
    #[must_use]
    pub fn allows(&self, origin: &[u8]) -> bool {
        match &self.origins {
            Origins::Any => true,
            Origins::Globs(globs) => globs.iter().any(|glob| glob.matches(origin)),
            Origins::LabelGlobs(globs) => globs.iter().any(|glob| glob.matches_label(origin)),
            Origins::GlobsAndRegexes { globs, regexes } => {
                if globs.iter().any(|glob| glob.matches(origin)) {
                    return true;
                }
                // If the header is repeated, its values are joined by commas. A regular expression with `.*` could
                // then match two origins as if they were one.
                !origin.contains(&b',') && regexes.iter().any(|regex| regex.matches(origin))
            }
            Origins::Matching(patterns) => {
                let Ok(text) = std::str::from_utf8(origin) else { return false };
                let Some(parts) = OriginParts::parse(text) else { return false };
                patterns.iter().any(|pattern| pattern.matches(parts))
            }
        }
    }
}

impl OriginPattern {
    /// Parses a pattern such as `https://*.example.com:8443`. `None` if it is invalid.
    #[must_use]
    pub fn new(text: &str) -> Option<OriginPattern> {
        let lower = text.to_ascii_lowercase();
        let OriginParts { scheme, host, port } = OriginParts::parse(&lower)?;
        let host = match host.strip_prefix('*') {
            Some("") => OriginHost::Any,
            Some(suffix) if suffix.starts_with('.') => OriginHost::Suffix(suffix.into()),
            Some(_) => return None,
            None => OriginHost::Exact(host.into()),
        };
        Some(OriginPattern { scheme: scheme.into(), host, port })
    }

    fn matches(&self, origin: OriginParts<'_>) -> bool {
        self.port == origin.port
            && self.scheme.eq_ignore_ascii_case(origin.scheme)
            && self.host.matches(origin.host)
    }
}

impl OriginHost {
    fn matches(&self, host: &str) -> bool {
        match self {
            OriginHost::Any => true,
            OriginHost::Exact(name) => name.eq_ignore_ascii_case(host),
            OriginHost::Suffix(suffix) => {
                // The wildcard must stand for something.
                if host.len() <= suffix.len() {
                    return false;
                }
                let host_end = host.get(host.len() - suffix.len()..);
                host_end.is_some_and(|end| end.eq_ignore_ascii_case(suffix))
            }
        }
    }
}

impl fmt::Display for OriginPattern {
    /// Writes the pattern in lower case, and always with its port.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let OriginPattern { scheme, port, .. } = self;
        match &self.host {
            OriginHost::Any => write!(f, "{scheme}://*:{port}"),
            OriginHost::Suffix(suffix) => write!(f, "{scheme}://*{suffix}:{port}"),
            OriginHost::Exact(host) => write!(f, "{scheme}://{host}:{port}"),
        }
    }
}

/// The scheme, host and port of an origin.
#[derive(Clone, Copy)]
struct OriginParts<'o> {
    scheme: &'o str,
    host: &'o str,
    port: u16,
}

impl<'o> OriginParts<'o> {
    /// Splits `scheme://host[:port]`. The port defaults to the scheme's. `None` unless the text is an HTTP(S) origin.
    fn parse(origin: &'o str) -> Option<OriginParts<'o>> {
        let (scheme, authority) = origin.split_once("://")?;
        let default_port = match scheme {
            scheme if scheme.eq_ignore_ascii_case("http") => 80,
            scheme if scheme.eq_ignore_ascii_case("https") => 443,
            _ => return None,
        };

        let (host, port) = match authority.rsplit_once(':') {
            // If a bracket follows the last colon, that colon is inside an IPv6 address.
            Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()?),
            _ => (authority, default_port),
        };
        if host.is_empty() || host.contains(['/', '@', '?', '#']) {
            return None;
        }
        Some(OriginParts { scheme, host, port })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(pattern: &str, origin: &str) -> bool {
        let origins = Origins::Matching(vec![OriginPattern::new(pattern).unwrap()]);
        let none = || ListOrWildcard::Only(Vec::new());
        let (methods, request_headers, exposed_headers) = (no_methods(), none(), none());
        let cors =
            Cors { origins, credentials: false, methods, request_headers, exposed_headers, max_age: Some(5) };
        cors.allows(origin.as_bytes())
    }

    fn no_methods() -> ListOrWildcard<Arc<str>> {
        ListOrWildcard::Only(Vec::new())
    }

    /// HTTPCORSFilter.allowOrigins: a wildcard is a greedy match to the left, over any number of labels.
    #[test]
    fn a_wildcard_matches_any_labels_to_the_left() {
        for origin in ["https://www.bar.com", "https://a.b.bar.com", "https://A.BAR.com"] {
            assert!(allows("https://*.bar.com", origin), "{origin}");
        }
        for origin in
            ["https://bar.com", "https://.bar.com", "http://www.bar.com", "https://foobar.com", "null", ""]
        {
            assert!(!allows("https://*.bar.com", origin), "{origin}");
        }
        assert!(allows("https://*", "https://anything.test"));
        assert!(!allows("https://*", "http://anything.test"));
    }

    /// HTTPCORSFilter.allowOrigins: without a port, 80 is assumed for http and 443 for https.
    #[test]
    fn the_port_defaults_to_that_of_the_scheme() {
        assert!(allows("https://a.test", "https://a.test:443"));
        assert!(allows("http://a.test:80", "http://a.test"));
        assert!(allows("https://a.test:8443", "https://a.test:8443"));
        assert!(!allows("https://a.test", "https://a.test:8443"));
        assert!(!allows("https://*", "https://a.test:8443"));
        assert!(!allows("https://a.test", "https://a.test:x"));
    }

    #[test]
    fn a_glob_is_compared_as_text() {
        for (glob, origin, expected) in [
            ("*", "null", true),
            ("*", "https://a.test,https://b.test", false),
            ("https://*", "https://a.test:8443", true),
            ("https://*.a.test", "https://x.y.a.test", true),
            ("https://*.a.test", "https://a.test", false),
            ("https://*.a.test", "https://x.a.test.b.test", false),
            ("moz-extension://a", "moz-extension://a", true),
            ("https://a.test", "https://a.test:443", false),
        ] {
            assert_eq!(OriginGlob::new(glob).matches(origin.as_bytes()), expected, "{glob} {origin}");
        }
    }

    #[test]
    fn malformed_origins_never_match() {
        for origin in
            ["https://evil.test/.bar.com", "https://u@x.bar.com", "https://x.bar.com/", "https://", "bar.com"]
        {
            assert!(!allows("https://*.bar.com", origin), "{origin}");
        }
        assert_eq!(OriginPattern::new("https://*bar.com"), None);
        assert_eq!(OriginPattern::new("ftp://bar.com"), None);
    }
}
