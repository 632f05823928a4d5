//! Detects that a blocked path has become reachable by repeating a slash in it.
//!
//! Suppose that a rule for `/` forwards to a backend, and a rule for `/admin` blocks that path with a redirect, an
//! error response or a missing Service. If the proxy merges slashes before matching, as it does for an Ingress,
//! `//admin` is blocked too. If a change turns merging off, `//admin` matches the rule for `/` instead. Many backends
//! merge slashes themselves, and would then serve `/admin`.
//!
//! A *sample* is a made-up request, and `treatments` says what the old and the new configuration do with it.

use portcullis_model::{Action, FailureReason, PathSource, Rule};

use crate::diff::Both;
use crate::diff::treatment::Treatment;

/// The spellings of a sample's path with one of its slashes doubled, for the caller to trace. They are only of interest
/// if the old side blocks the plain path and the new side still does not forward it. Otherwise the result is empty.
pub(in crate::diff) fn spellings(treatments: &Both<Treatment<'_>>) -> Vec<String> {
    let Some((_, explanation)) = treatments.old.request else { return Vec::new() };
    let path = &explanation.request.path;

    // A redirect of `/` alone blocks nothing: it leads to the application's first page.
    if path == "/" {
        return Vec::new();
    }
    let stays_blocked = treatments.old.rule.is_some_and(blocks) && !treatments.new.rule.is_some_and(forwards);
    if !stays_blocked {
        return Vec::new();
    }
    let with_repeated_slash = |(slash_index, _)| {
        let (before, after) = path.split_at(slash_index);
        format!("{before}/{after}")
    };
    path.match_indices('/').map(with_repeated_slash).collect()
}

/// Whether a sample with a repeated slash was blocked, and now reaches a backend.
pub(in crate::diff) fn bypasses_block(treatments: &Both<Treatment<'_>>) -> bool {
    let Some((_, explanation)) = treatments.new.request else { return false };
    explanation.request.path.contains("//")
        && treatments.old.rule.is_some_and(blocks)
        && treatments.new.rule.is_some_and(forwards)
}

/// Whether the rule sends any request to a backend that exists.
fn forwards(rule: &Rule) -> bool {
    rule.backends().iter().any(|backend| backend.weight > 0 && backend.cluster().is_some())
}

/// Whether the rule deliberately keeps its requests from every backend. Two kinds of generated rule do not count: one
/// whose path the user did not write (`PathSource::Implied`), and one that only gives the 404 for "no rule matches".
fn blocks(rule: &Rule) -> bool {
    let is_implied = rule.path_rank().is_some_and(|rank| rank.source == PathSource::Implied);
    if is_implied {
        return false;
    }
    match &rule.action {
        Action::Forward(_) => !forwards(rule),
        Action::Redirect(_) => true,
        Action::Respond(response) => response.status.is_some_and(|status| status >= 300),
        Action::Fail(failure) => failure.reason != FailureReason::NoRule,
    }
}
