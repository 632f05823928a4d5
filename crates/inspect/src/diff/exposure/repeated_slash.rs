//! Blocked paths that a repeated slash opens.
//!
//! A redirect, an error response or a missing Service can keep `/admin` from the backend of `/`. That holds for `//admin` only
//! while slashes are merged before matching, as they are for an Ingress. Many backends merge them too.

use portcullis_model::{Action, FailureReason, PathSource, Rule};

use crate::diff::Both;
use crate::diff::treatment::Treatment;

/// The other spellings of a sample's path, if both sides block it.
pub(in crate::diff) fn spellings(treatments: &Both<Treatment<'_>>) -> Vec<String> {
    let Some((_, explanation)) = treatments.old.request else { return Vec::new() };
    let path = &explanation.request.path;
    // A redirect of `/` alone leads to the application's first page.
    if path == "/" || !treatments.old.rule.is_some_and(blocks) || treatments.new.rule.is_some_and(forwards) {
        return Vec::new();
    }
    let with_repeated_slash = |(at, _)| {
        let (before, after) = path.split_at(at);
        format!("{before}/{after}")
    };
    path.match_indices('/').map(with_repeated_slash).collect()
}

/// Whether a sample with a repeated slash was blocked, and now reaches a backend.
pub(in crate::diff) fn is_opened(treatments: &Both<Treatment<'_>>) -> bool {
    let Some((_, explanation)) = treatments.new.request else { return false };
    explanation.request.path.contains("//")
        && treatments.old.rule.is_some_and(blocks)
        && treatments.new.rule.is_some_and(forwards)
}

fn forwards(rule: &Rule) -> bool {
    rule.backends().iter().any(|backend| backend.weight > 0 && backend.cluster().is_some())
}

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
