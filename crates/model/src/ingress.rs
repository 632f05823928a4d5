//! Where the rules of Ingresses behave differently from those of HTTPRoutes, in order to match ingress-nginx: they merge
//! slashes in paths, respond to load balancer probes, limit bodies by default, and refuse TRACE. Both engines do this.

use crate::path::without_dot_segments;
use crate::path_variants::with_merged_slashes;
use crate::{Action, Listener, Route, Rule};

/// The path at which some clouds' load balancers probe ingress-nginx. On a listener that
/// [responds to probes](RequestHandling::responds_to_probes), it gets 200 if no rule matches.
pub const INGRESS_PROBE_PATH: &str = "/healthz";

/// A [canonical](crate::canonical_path) path as nginx matches it: with `%2F` as a slash, slashes merged and dot segments
/// resolved. `None` if that changes nothing.
#[inline]
#[must_use]
pub fn ingress_path(path: &str) -> Option<String> {
    // This runs for every request to an Ingress. Nearly every path has neither `//` nor `%2F`, and one pass over pairs of
    // bytes rules those out faster than two substring searches would. `%2` is only the start of `%2F`, so
    // `normalize_slashes` checks again.
    let has_no_suspect_pair = path.as_bytes().windows(2).all(|pair| pair != b"//" && pair != b"%2");
    if has_no_suspect_pair {
        return None;
    }
    normalize_slashes(path)
}

/// The [`ingress_path`] of a path that contains `//` or `%2`.
fn normalize_slashes(path: &str) -> Option<String> {
    if !path.contains("//") && !path.contains("%2F") {
        return None;
    }
    let decoded = path.replace("%2F", "/");
    let merged = with_merged_slashes(&decoded).unwrap_or(decoded);
    Some(without_dot_segments(&merged).unwrap_or(merged))
}

/// What an engine does with a rule's requests, besides applying its matches and filters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestHandling {
    /// Whether route matching is repeated with the [merged path](ingress_path) once this rule has matched, if that path
    /// differs. The request then goes to whichever rule matches the merged path.
    pub merges_slashes: bool,
    /// Whether the rule's listener responds 200 to a request for [`INGRESS_PROBE_PATH`] that matches no rule.
    pub responds_to_probes: bool,
    /// Whether the rule has a body limit even if nobody configured one. Such a limit does not show that anyone meant to
    /// protect the backend, so it is not counted among the rule's protections.
    pub(crate) limits_bodies_by_default: bool,
    /// Whether TRACE requests get 405 instead of being forwarded to the backend.
    withholds_trace: bool,
}

impl RequestHandling {
    /// The handling for the rules of Ingresses.
    const NGINX: RequestHandling = RequestHandling {
        merges_slashes: true,
        responds_to_probes: true,
        limits_bodies_by_default: true,
        withholds_trace: true,
    };
}

impl Rule {
    /// How the rule's requests are handled.
    ///
    /// This is derived and not stored, because the wire format of released proxies has no field for it. Only the rules
    /// of Ingresses have a path rank (their place in nginx's order of matching), so that identifies them.
    #[inline]
    #[must_use]
    pub fn handling(&self) -> RequestHandling {
        if self.path_rank().is_some() { RequestHandling::NGINX } else { RequestHandling::default() }
    }

    /// Whether the rule comes from an Ingress.
    #[deprecated(note = "use `handling` or `path_rank`")]
    #[must_use]
    pub fn is_of_ingress(&self) -> bool {
        self.path_rank().is_some()
    }

    /// Whether a TRACE request gets 405. nginx never forwards one, since the response may echo credentials.
    #[must_use]
    pub fn refuses_trace(&self) -> bool {
        self.handling().withholds_trace && matches!(self.action, Action::Forward(_))
    }
}

impl Route {
    /// How the route's requests are handled. All its rules have the same handling.
    #[must_use]
    pub fn handling(&self) -> RequestHandling {
        self.rules.first().map_or_default(|rule| rule.handling())
    }

    /// Whether the route comes from an Ingress.
    #[deprecated(note = "use `handling`")]
    #[must_use]
    pub fn is_of_ingress(&self) -> bool {
        self.handling() == RequestHandling::NGINX
    }
}

impl Listener {
    /// Whether an Ingress is attached. May visit every route.
    #[deprecated(note = "use `Route::handling`")]
    #[must_use]
    pub fn serves_ingresses(&self) -> bool {
        self.routes.iter().any(|route| route.handling() == RequestHandling::NGINX)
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
