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
        // Rewrites do not stack: each would start from the request's original path, so the last one wins.
        if let Some(path_rewrite) = &self.path {
            router.path_rewrite = rewrite(path_rewrite, path);
        }
    }
}

/// The rewrite of the path sent to the backend. `None` if it has no effect.
///
/// Source: HTTPPathModifier field documentation.
fn rewrite(path_rewrite: &PathRewrite, path_match: &PathMatch) -> Option<RegexMatchAndSubstitute> {
    match (path_rewrite, path_match) {
        (PathRewrite::Full(path), _) => Some(substitute("^/.*$".to_owned(), path.as_str().to_owned())),
        (PathRewrite::Prefix(replacement), PathMatch::Prefix(prefix)) => {
            Some(replace_prefix(&normalized_prefix(prefix), replacement.as_str()))
        }

        // Only a prefix match has a prefix to replace.
        (PathRewrite::Prefix(_), _) => None,
        (PathRewrite::WithoutFinalSlash, _) => Some(substitute("^(.+)/$".to_owned(), r"\1".to_owned())),
    }
}

/// The rewrite that replaces a matched prefix without doubling a slash. The root is the empty `prefix`.
fn replace_prefix(prefix: &str, replacement: &str) -> RegexMatchAndSubstitute {
    if prefix.is_empty() {
        // The capture is the whole path, which starts with its own slash.
        let without_slash = replacement.strip_suffix('/').unwrap_or(replacement);
        return substitute(r"^(/.*)$".to_owned(), format!(r"{without_slash}\1"));
    }

    let prefix = regex_escape(prefix);
    let expression = if replacement.ends_with('/') {
        // The replacement's trailing slash replaces the one that may follow the prefix.
        format!(r"^{prefix}/?(.*)$")
    } else {
        format!(r"^{prefix}(.*)$")
    };
    substitute(expression, format!(r"{replacement}\1"))
}

/// How a redirect changes the path. `None` if it keeps the request's.
pub(super) fn redirect(path_rewrite: &PathRewrite, path_match: &PathMatch) -> Option<PathRewriteSpecifier> {
    match path_rewrite {
        PathRewrite::Full(path) => Some(PathRewriteSpecifier::PathRedirect(path.as_str().to_owned())),
        PathRewrite::Prefix(_) | PathRewrite::WithoutFinalSlash => {
            rewrite(path_rewrite, path_match).map(PathRewriteSpecifier::RegexRewrite)
        }
    }
}

fn substitute(expression: String, substitution: String) -> RegexMatchAndSubstitute {
    RegexMatchAndSubstitute { pattern: Some(regex(expression)), substitution }
}
