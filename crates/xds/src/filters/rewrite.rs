//! URLRewrite, and the path changes of redirects.

use envoy_types::pb::envoy::config::route::v3::redirect_action::PathRewriteSpecifier;
use envoy_types::pb::envoy::r#type::matcher::v3::RegexMatchAndSubstitute;
use portcullis_model::{PathMatch, PathRewrite, RewriteUrl};

use super::{RouterSettings, Translate};
use crate::routes::RuleContext;
use crate::routes::matching::{normalized_prefix, regex_escape};
use crate::values::regex;

impl Translate for &RewriteUrl {
    fn configure_router(&self, router: &mut RouterSettings, path: &PathMatch, _context: &RuleContext<'_>) {
        // The last rewrite wins: each starts from the path that the rule matched.
        if let Some(change) = &self.path {
            router.path_rewrite = rewrite(change, path);
        }
    }
}

/// The rewrite of the path sent to the backend. `None` if it has no effect.
///
/// Source: HTTPPathModifier field documentation.
fn rewrite(change: &PathRewrite, path_match: &PathMatch) -> Option<RegexMatchAndSubstitute> {
    match (change, path_match) {
        (PathRewrite::Full(path), _) => Some(substitute("^/.*$".to_owned(), path.as_str().to_owned())),
        (PathRewrite::Prefix(replacement), PathMatch::Prefix(path)) => {
            let (normalized_prefix, replacement) = (normalized_prefix(path), replacement.as_str());
            let trimmed = replacement.strip_suffix('/').unwrap_or(replacement);
            // The cases: (the prefix is the root, the replacement has no trailing slash).
            Some(match (normalized_prefix.is_empty(), trimmed.len() == replacement.len()) {
                // The capture is never empty, because a path starts with a slash.
                (true, _) => substitute(r"^(/.*)$".to_owned(), format!(r"{trimmed}\1")),
                (false, true) => substitute(
                    format!(r"^{}(.*)$", regex_escape(&normalized_prefix)),
                    format!(r"{trimmed}\1"),
                ),
                // The replacement's trailing slash replaces the one that may follow the prefix.
                (false, false) => substitute(
                    format!(r"^{}/?(.*)$", regex_escape(&normalized_prefix)),
                    format!(r"{replacement}\1"),
                ),
            })
        }
        (PathRewrite::Prefix(_), _) => None,
        (PathRewrite::WithoutFinalSlash, _) => Some(substitute("^(.+)/$".to_owned(), r"\1".to_owned())),
    }
}

/// The path of a redirect.
pub(super) fn redirect(change: &PathRewrite, path_match: &PathMatch) -> Option<PathRewriteSpecifier> {
    match change {
        PathRewrite::Full(path) => Some(PathRewriteSpecifier::PathRedirect(path.as_str().to_owned())),
        PathRewrite::Prefix(_) | PathRewrite::WithoutFinalSlash => {
            rewrite(change, path_match).map(PathRewriteSpecifier::RegexRewrite)
        }
    }
}

fn substitute(expression: String, substitution: String) -> RegexMatchAndSubstitute {
    RegexMatchAndSubstitute { pattern: Some(regex(expression)), substitution }
}
