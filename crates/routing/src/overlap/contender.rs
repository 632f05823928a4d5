//! Decides whether some request is accepted by both of two route matches, in which case one takes traffic from the other.
//!
//! Instead of intersecting regular expressions, it makes up a few example paths and tries them on both matches.
//!
//! The *stem* of a match is the text that all of its paths start with. Only matches with related stems are compared.

use std::sync::Arc;

use portcullis_model::{Match, ValueMatch};

use super::claim::Claim;
use super::example::{ANY, Example};

/// The maximum length of a stem. A search visits every shorter stem that a stem starts with, so this bounds its cost.
const MAX_STEM_BYTES: usize = 64;

/// The text that all paths of a match start with, in lower case. See [`Example::stem`].
pub(super) type Stem = Arc<[u8]>;

/// Makes a stem of a text: in lower case, and cut to the maximum length.
pub(super) fn stem(text: &[u8]) -> Stem {
    text.iter().take(MAX_STEM_BYTES).map(u8::to_ascii_lowercase).collect()
}

/// A match that competes with other namespaces for requests. Of several equal matches only the one with the highest
/// precedence is a contender, because the others get no requests at all.
pub(super) struct Contender {
    pub(super) claim: Arc<Claim>,
    pub(super) stem: Stem,
    /// A path that the match accepts.
    example: String,
}

impl Contender {
    pub(super) fn new(claim: &Arc<Claim>) -> Option<Contender> {
        let example = Example::new(&claim.matched()?.path);
        Some(Contender { claim: Arc::clone(claim), stem: stem(&example.stem), example: example.path })
    }

    /// Some paths of requests that both contenders match. If neither path is a regular expression, the result is empty
    /// only if they share no request. With a regular expression, a shared path can be missed.
    pub(super) fn shared_paths(&self, other: &Contender) -> Vec<String> {
        let (Some(this_match), Some(other_match)) = (self.claim.matched(), other.claim.matched()) else {
            return Vec::new();
        };
        if !predicates_agree(this_match, other_match) {
            return Vec::new();
        }

        // Try each contender's example, and paths below that example that end like the other contender's example. That
        // finds `/app/.css` for the prefix `/app` and the regular expression `.*\.css`.
        let mut paths = Vec::new();
        for (first, second) in [(self, other), (other, self)] {
            paths.push(first.example.clone());

            let directory = first.example.trim_end_matches('/');
            let last_segment = second.example.rsplit('/').next().unwrap_or_default();
            for rest in [ANY, last_segment, second.example.trim_start_matches('/')] {
                paths.push(format!("{directory}/{rest}"));
            }
        }

        paths.retain(|path| self.matches_path(path) && other.matches_path(path));
        paths
    }

    /// Whether the match accepts a path.
    ///
    /// The example of a regular expression is made without regard to assertions such as `\b`, so the expression may
    /// reject it. The example counts as accepted anyway. Otherwise adding an assertion would hide a match from the search.
    fn matches_path(&self, path: &str) -> bool {
        path == self.example || self.claim.matched().is_some_and(|matched| matched.path.matches(path))
    }

    /// Whether this contender matches every request for `path` that both of the `others` match. That is so if it
    /// accepts the path, and each of its method, header, cookie and query conditions is also required by at least one
    /// of `others`.
    pub(super) fn covers(&self, path: &str, others: [&Contender; 2]) -> bool {
        let Some(this_match) = self.claim.matched() else { return false };

        // A gRPC match accepts only gRPC requests. Unless one of `others` does too, they also share plain HTTP requests.
        if self.claim.is_call() && !others.iter().any(|other| other.claim.is_call()) {
            return false;
        }

        let other_matches = || others.iter().filter_map(|other| other.claim.matched());
        (this_match.method.is_none() || other_matches().any(|other| other.method == this_match.method))
            && this_match
                .headers
                .iter()
                .all(|header| other_matches().any(|other| other.headers.contains(header)))
            && this_match
                .cookies
                .iter()
                .all(|cookie| other_matches().any(|other| other.cookies.contains(cookie)))
            && this_match.query.iter().all(|query| other_matches().any(|other| other.query.contains(query)))
            && this_match.path.matches(path)
    }
}

/// Whether a request can satisfy the conditions of both matches, apart from their paths.
fn predicates_agree(one: &Match, other: &Match) -> bool {
    let methods_agree = one.method.is_none() || other.method.is_none() || one.method == other.method;
    methods_agree
        && all_agree(&one.headers, &other.headers, |header| (header.name.as_str(), &header.value))
        && all_agree(&one.cookies, &other.cookies, |cookie| (&cookie.name, &cookie.value))
        && all_agree(&one.query, &other.query, |query| (&query.name, &query.value))
}

/// Whether no name has conflicting conditions in the two lists. `parts` gives a predicate's name and condition.
fn all_agree<P>(predicates: &[P], others: &[P], parts: fn(&P) -> (&str, &ValueMatch)) -> bool {
    for (name, value) in predicates.iter().map(parts) {
        for (other_name, other_value) in others.iter().map(parts) {
            if name == other_name && !values_agree(value, other_value) {
                return false;
            }
        }
    }
    true
}

/// Whether some value can meet both conditions. Two different regular expressions are assumed to share no value,
/// because that is what their authors usually intend.
fn values_agree(one: &ValueMatch, other: &ValueMatch) -> bool {
    match (one, other) {
        (ValueMatch::Exact(text), condition) | (condition, ValueMatch::Exact(text)) => {
            condition.matches(text.as_bytes())
        }
        (ValueMatch::Regex(one), ValueMatch::Regex(other)) => one == other,
    }
}
