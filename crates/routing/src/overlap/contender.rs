//! Decides whether two matches share a request, by trying example paths on both.

use std::sync::Arc;

use portcullis_model::{Match, ValueMatch};

use super::claim::Claim;
use super::example::{ANY, Example};

/// The maximum length of a stem. It also bounds the number of shorter stems that a stem can start with.
const MAX_STEM_BYTES: usize = 64;

/// The text that all paths of a match start with, in lower case. See [`Example::stem`].
pub(super) type Stem = Arc<[u8]>;

/// Makes a stem of a text: in lower case, and cut to the maximum length.
pub(super) fn stem(text: &[u8]) -> Stem {
    text.iter().take(MAX_STEM_BYTES).map(u8::to_ascii_lowercase).collect()
}

/// A match that competes with other namespaces for requests. Among equal matches, only the first is a contender.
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

    /// Some paths of requests that both contenders match. Two literal paths that overlap always have one.
    pub(super) fn shared_paths(&self, other: &Contender) -> Vec<String> {
        let (Some(this_match), Some(other_match)) = (self.claim.matched(), other.claim.matched()) else {
            return Vec::new();
        };
        if !predicates_agree(this_match, other_match) {
            return Vec::new();
        }

        // Try each example, and paths below it that end like the other example. So `/app` and `.*\.css` meet.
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

    /// Whether the match accepts a path. The match's own example always counts, so that a regular expression cannot
    /// escape the search with an assertion, such as `\b`, that its example fails.
    fn matches_path(&self, path: &str) -> bool {
        path == self.example || self.claim.matched().is_some_and(|matched| matched.path.matches(path))
    }

    /// Whether this contender matches every request for `path` that both of the `others` match. That is so if it
    /// accepts the path, and one of the others has each of its remaining conditions.
    pub(super) fn covers(&self, path: &str, others: [&Contender; 2]) -> bool {
        let Some(matched) = self.claim.matched() else { return false };
        if self.claim.is_call() && !others.iter().any(|other| other.claim.is_call()) {
            return false;
        }

        let other_matches = || others.iter().filter_map(|other| other.claim.matched());
        (matched.method.is_none() || other_matches().any(|other| other.method == matched.method))
            && matched
                .headers
                .iter()
                .all(|header| other_matches().any(|other| other.headers.contains(header)))
            && matched
                .cookies
                .iter()
                .all(|cookie| other_matches().any(|other| other.cookies.contains(cookie)))
            && matched.query.iter().all(|query| other_matches().any(|other| other.query.contains(query)))
            && matched.path.matches(path)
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

/// Whether some value can meet both conditions. Different regular expressions are taken to be disjoint, as their
/// authors mean them to be.
fn values_agree(one: &ValueMatch, other: &ValueMatch) -> bool {
    match (one, other) {
        (ValueMatch::Exact(text), condition) | (condition, ValueMatch::Exact(text)) => {
            condition.matches(text.as_bytes())
        }
        (ValueMatch::Regex(one), ValueMatch::Regex(other)) => one == other,
    }
}
