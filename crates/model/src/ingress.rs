//! What nginx does around the matching of paths, and so what both engines do for the rules of Ingresses.

use crate::path::without_dot_segments;
use crate::path_variants::with_merged_slashes;
use crate::{Action, Listener, Route, Rule};

/// The path at which some clouds' load balancers probe ingress-nginx. On a listener that
/// [serves Ingresses](Listener::serves_ingresses), it gets 200 if no rule matches.
pub const INGRESS_PROBE_PATH: &str = "/healthz";

/// A [canonical](crate::canonical_path) path as nginx matches it: with `%2F` as a slash, slashes merged and dot segments
/// resolved. `None` if that changes nothing.
#[must_use]
pub fn ingress_path(path: &str) -> Option<String> {
    if !path.contains("//") && !path.contains("%2F") {
        return None;
    }
    let decoded = path.replace("%2F", "/");
    let merged = with_merged_slashes(&decoded).unwrap_or(decoded);
    Some(without_dot_segments(&merged).unwrap_or(merged))
}

impl Rule {
    /// Whether it comes from an Ingress.
    #[inline]
    #[must_use]
    pub fn is_of_ingress(&self) -> bool {
        self.path_rank().is_some()
    }

    /// Whether a TRACE request gets 405. nginx never forwards one, since the response may echo credentials.
    #[must_use]
    pub fn refuses_trace(&self) -> bool {
        self.is_of_ingress() && matches!(self.action, Action::Forward(_))
    }
}

impl Route {
    /// Whether it comes from an Ingress.
    #[must_use]
    pub fn is_of_ingress(&self) -> bool {
        self.rules.first().is_some_and(|rule| rule.is_of_ingress())
    }
}

impl Listener {
    /// Whether an Ingress is attached. May visit every route.
    #[must_use]
    pub fn serves_ingresses(&self) -> bool {
        self.routes.iter().any(|route| route.is_of_ingress())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_slashes_are_decoded_then_slashes_merged_then_dots_resolved() {
        let cases = [
            ("/a/b;c/%40/%252F", None),
            ("///a//b/", Some("/a/b/")),
            ("/%2Fa%2Fb", Some("/a/b")),
            ("/public/..%2Fadmin", Some("/admin")),
            ("/a/b%2F%2F..", Some("/a/")),
        ];
        for (path, expected) in cases {
            assert_eq!(ingress_path(path).as_deref(), expected, "{path}");
        }
    }
}
