//! Whether two matches share a request.

use std::sync::Arc;

use portcullis_model::{Match, ValueMatch};

use super::claim::Claim;
use super::example::{ANY, Example};

/// The most bytes of a stem, which is also the most stems that another one can start with.
const MAX_STEM_BYTES: usize = 64;

/// The start of all paths of a match, in lower case. See [`Example::stem`].
pub(super) type Stem = Arc<[u8]>;

pub(super) fn stem(text: &[u8]) -> Stem {
    text.iter().take(MAX_STEM_BYTES).map(u8::to_ascii_lowercase).collect()
}

/// A match that no equal one precedes.
pub(super) struct Contender {
    pub(super) claim: Arc<Claim>,
    pub(super) stem: Stem,
    example: String,
}

impl Contender {
    pub(super) fn new(claim: &Arc<Claim>) -> Option<Contender> {
        let example = Example::of(&claim.matched()?.path);
        Some(Contender { claim: Arc::clone(claim), stem: stem(&example.stem), example: example.path })
    }

    /// Some paths of requests that both match. Two literal paths that overlap always have one.
    pub(super) fn shared_paths(&self, other: &Contender) -> Vec<String> {
        let matches = self.claim.matched().zip(other.claim.matched());
        if !matches.is_some_and(|(own, other)| predicates_agree(own, other)) {
            return Vec::new();
        }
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

    /// Its own example counts even if it does not match, so that an assertion cannot hide an expression.
    fn matches_path(&self, path: &str) -> bool {
        path == self.example || self.claim.matched().is_some_and(|matched| matched.path.matches(path))
    }

    /// Whether it matches every request for this path that both of two others match.
    pub(super) fn covers(&self, path: &str, others: [&Contender; 2]) -> bool {
        let Some(own) = self.claim.matched() else { return false };
        let required = || others.iter().filter_map(|other| other.claim.matched());
        (!self.claim.is_call() || others.iter().any(|other| other.claim.is_call()))
            && (own.method.is_none() || required().any(|other| other.method == own.method))
            && own.headers.iter().all(|header| required().any(|other| other.headers.contains(header)))
            && own.cookies.iter().all(|cookie| required().any(|other| other.cookies.contains(cookie)))
            && own.query.iter().all(|query| required().any(|other| other.query.contains(query)))
            && own.path.matches(path)
    }
}

/// Whether a request can satisfy the conditions of both matches, apart from their paths.
fn predicates_agree(one: &Match, other: &Match) -> bool {
    one.method.as_ref().zip(other.method.as_ref()).is_none_or(|(one, other)| one == other)
        && all_agree(&one.headers, &other.headers, |header| (header.name.as_str(), &header.value))
        && all_agree(&one.cookies, &other.cookies, |cookie| (&cookie.name, &cookie.value))
        && all_agree(&one.query, &other.query, |query| (&query.name, &query.value))
}

fn all_agree<P>(predicates: &[P], others: &[P], parts: fn(&P) -> (&str, &ValueMatch)) -> bool {
    predicates.iter().map(parts).all(|(name, value)| {
        others.iter().map(parts).all(|(other_name, other)| name != other_name || values_agree(value, other))
    })
}

/// Different regular expressions are taken to be disjoint, as their authors mean them to be.
fn values_agree(one: &ValueMatch, other: &ValueMatch) -> bool {
    match (one, other) {
        (ValueMatch::Exact(text), condition) | (condition, ValueMatch::Exact(text)) => {
            condition.matches(text.as_bytes())
        }
        (ValueMatch::Regex(one), ValueMatch::Regex(other)) => one == other,
    }
}
