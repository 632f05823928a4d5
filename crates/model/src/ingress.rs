//! What nginx does around the matching of paths, and so what both engines do for the rules of Ingresses.

use crate::path::without_dot_segments;
use crate::path_variants::with_merged_slashes;
use crate::{Action, Listener, Route, Rule};

/// The path at which some clouds' load balancers probe ingress-nginx. On a listener that
/// [responds to probes](RequestHandling::responds_to_probes), it gets 200 if no rule matches.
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

/// What an engine does for a rule, beside its matches and filters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestHandling {
    /// A request goes to the rule for its [merged path](ingress_path), if that is another.
    pub merges_slashes: bool,
    /// Its listener responds to [`INGRESS_PROBE_PATH`] if no rule does.
    pub responds_to_probes: bool,
    /// It has a body limit even if nobody has asked for one, so that is no protection.
    pub(crate) limits_bodies_by_default: bool,
    withholds_trace: bool,
}

impl RequestHandling {
    const NGINX: RequestHandling = RequestHandling {
        merges_slashes: true,
        responds_to_probes: true,
        limits_bodies_by_default: true,
        withholds_trace: true,
    };
}

impl Rule {
    /// How its requests are handled. In the format that released proxies read, only a path rank says that.
    #[inline]
    #[must_use]
    pub fn handling(&self) -> RequestHandling {
        if self.path_rank().is_some() { RequestHandling::NGINX } else { RequestHandling::default() }
    }

    /// Whether it comes from an Ingress.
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
    /// That of its rules, which all have the same.
    #[must_use]
    pub fn handling(&self) -> RequestHandling {
        self.rules.first().map(|rule| rule.handling()).unwrap_or_default()
    }

    /// Whether it comes from an Ingress.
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
