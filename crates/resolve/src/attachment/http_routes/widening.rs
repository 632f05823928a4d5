//! Keeps an invalid match from letting requests bypass a rule's access control.
//!
//! A rule is *protected* if it restricts which requests reach its backends, for example with ExternalAuth. If we dropped
//! an invalid match of such a rule, its requests could reach a broader rule that is not protected. So the match is
//! *widened* instead: only its invalid conditions are dropped. The rule, being invalid, then responds with 500 to every
//! request that the remaining conditions match.

use std::sync::Arc;

use portcullis_api::grpc_route::{GrpcMethodMatch, GrpcRouteMatch};
use portcullis_api::http_route::{HttpPathMatch, HttpRouteMatch, PathMatchType};

/// A route match that can be widened.
pub(crate) trait Widen: Sized {
    /// The match without its invalid conditions. `is_valid` is called on matches that have a single condition.
    fn widened(&self, is_valid: &dyn Fn(&Self) -> bool) -> Self;

    /// Whether `widened`, the result of widening this match, is still specific. If not, it may capture requests that were
    /// meant for unrelated rules. It is specific if both of these hold:
    ///
    /// - Its path starts with more literal text than just `/`. For gRPC, it still has a method match.
    /// - It has kept every condition other than the path, such as the headers.
    fn is_still_specific(&self, widened: &Self) -> bool;
}

impl Widen for HttpRouteMatch {
    fn widened(&self, is_valid: &dyn Fn(&Self) -> bool) -> Self {
        // Each condition is tested alone, in a match that is otherwise empty.
        let empty =
            || Self { path: prefix("/"), headers: Vec::new(), query_params: Vec::new(), method: None };
        let mut candidates = path_candidates(&self.path).into_iter();
        let path = candidates.find(|path| is_valid(&Self { path: path.clone(), ..empty() }));

        let mut widened = Self { path: path.unwrap_or_else(|| prefix("/")), ..self.clone() };
        widened.headers.retain(|header| is_valid(&Self { headers: vec![header.clone()], ..empty() }));
        widened.query_params.retain(|query| is_valid(&Self { query_params: vec![query.clone()], ..empty() }));
        if widened.method.is_some() && !is_valid(&Self { method: widened.method.clone(), ..empty() }) {
            widened.method = None;
        }
        widened
    }

    fn is_still_specific(&self, widened: &Self) -> bool {
        let original_with_widened_path = Self { path: widened.path.clone(), ..self.clone() };
        let differs_only_in_path = *widened == original_with_widened_path;
        let is_longer_than_root = literal_prefix(&widened.path.value).len() > 1;
        differs_only_in_path && is_longer_than_root
    }
}

impl Widen for GrpcRouteMatch {
    fn widened(&self, is_valid: &dyn Fn(&Self) -> bool) -> Self {
        // An invalid method match is widened to its whole service, or else to all calls.
        let whole_service = self.method.clone().map(|method| GrpcMethodMatch { method: None, ..method });
        let mut candidates = [self.method.clone(), whole_service].into_iter().flatten();
        let method =
            candidates.find(|method| is_valid(&Self { method: Some(method.clone()), headers: Vec::new() }));

        let mut headers = self.headers.clone();
        headers.retain(|header| is_valid(&Self { method: None, headers: vec![header.clone()] }));
        Self { method, headers }
    }

    fn is_still_specific(&self, widened: &Self) -> bool {
        widened.headers == self.headers && widened.method.is_some()
    }
}

/// The path matches to try, from the original to the widest. The first valid one is used.
///
/// For the expression `/api/v(1`, they are the expression itself, the expression `/api/v.*`, and the prefix `/api/`. An
/// expression is tried before a prefix because expressions take precedence over all prefixes. As a prefix, the match
/// could lose its requests to another rule.
fn path_candidates(path: &HttpPathMatch) -> Vec<HttpPathMatch> {
    if path.match_type != PathMatchType::RegularExpression {
        return vec![path.clone(), prefix(&path.value)];
    }
    let literal = literal_prefix(&path.value);
    let pattern = HttpPathMatch { value: format!("{literal}.*").into(), ..path.clone() };
    let segments = literal.rsplit_once('/').map_or("", |(segments, _)| segments);
    vec![path.clone(), pattern, prefix(&format!("{segments}/"))]
}

fn prefix(value: &str) -> HttpPathMatch {
    HttpPathMatch { match_type: PathMatchType::PathPrefix, value: Arc::from(value) }
}

/// The literal prefix of all paths that the regular expression `pattern` was meant to match. The expression may be
/// invalid, so it is scanned by hand and not parsed.
fn literal_prefix(pattern: &str) -> &str {
    let pattern = pattern.strip_prefix('^').unwrap_or(pattern);

    // With a `|` outside all groups, the paths need not have a common prefix.
    let mut depth = 0_usize;
    for character in pattern.chars() {
        match character {
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            '|' if depth == 0 => return "",
            _ => {}
        }
    }

    let literal_end = pattern.find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '/' | '-' | '_'));
    let (literal, rest) = pattern.split_at(literal_end.unwrap_or(pattern.len()));
    // These quantifiers may make the last literal character optional.
    if rest.starts_with(['*', '?', '{']) {
        return literal.get(..literal.len().saturating_sub(1)).unwrap_or_default();
    }
    literal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_literal_prefix_of_an_invalid_expression() {
        for (pattern, literal) in [
            ("/admin/(.*", "/admin/"),
            ("^/admin(?!/public).*", "/admin"),
            ("/admins?(", "/admin"),
            ("/a/(x|y", "/a/"),
            ("/a|/b(", ""),
            ("(?i)/admin(", ""),
        ] {
            assert_eq!(literal_prefix(pattern), literal, "{pattern}");
        }
    }
}
