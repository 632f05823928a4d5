//! Translates the paths of an Ingress so that they match, and take precedence, as they do in ingress-nginx.
//!
//! ingress-nginx turns each path into an nginx `location` block. A `Location` here holds what such a block matches, and
//! its precedence. This module also converts nginx's regular expressions, which may match any part of a text, to our
//! `Pattern`s, which must match the whole text.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::sync::Arc;

use portcullis_api::ingress::{IngressPath, PathType};
use portcullis_model::{
    CatchAll, PathMatch, PathRank, PathSource, Pattern, PatternError, Substitution, canonical_path,
};
use regex_syntax::ast::Ast;
use regex_syntax::ast::parse::Parser;

/// The longest path or regular expression, in bytes, as in an HTTPRoute.
const MAX_PATH_BYTES: usize = 1024;
const ACME_PREFIX: &str = "/.well-known/acme-challenge";
const METACHARACTERS: &str = r"\.+*?()|[]{}^$";

/// Why a path cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum LocationError {
    #[error("regular expression: {0}")]
    Pattern(#[from] PatternError),
    #[error("it is longer than {MAX_PATH_BYTES} bytes, or repeats too much")]
    TooLarge,
    #[error("a location needs a path, or ~ and a regular expression")]
    Syntax,
    #[error(
        "a regular expression sees the encoded path, so it cannot match spaces, <, >, quotes or what is not ASCII"
    )]
    Encoded,
    #[error("it may have only the variables $1 to $9, and only printable ASCII")]
    Target,
}

/// The paths of a rule, and its precedence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) path: PathMatch,
    pub(super) rank: PathRank,
    /// Set if the location must not take requests from other namespaces on the host, for example because it matches any
    /// path, as `/(.*)` does. The value is the lower precedence that the rule then has against the rules of those
    /// namespaces. Within its own namespace, `rank` still decides.
    pub(super) catch_all: Option<CatchAll>,
}

impl Location {
    /// `length` ranks the location among those that match a request: nginx prefers the longest. `source` breaks ties. Exact
    /// matches pass a length of 0, since they win regardless of length.
    fn new(path: PathMatch, length: usize, source: PathSource) -> Location {
        let rank = PathRank { length: u32::try_from(length).unwrap_or(u32::MAX), source };
        Location { path, rank, catch_all: None }
    }

    /// The location for all paths that nothing longer matches.
    pub(super) fn root(source: PathSource) -> Location {
        // The empty prefix matches every path.
        Location::new(PathMatch::Prefix(Arc::default()), 0, source)
    }

    /// The location for `app-root`: only `/`, before any path of an Ingress.
    pub(super) fn app_root() -> Location {
        Location::new(PathMatch::Exact("/".into()), 0, PathSource::Host)
    }

    /// The location for a path of an Ingress. `is_regex` is whether its host is in regex mode, where every path but `/` is
    /// a regular expression.
    pub(super) fn from_path(
        IngressPath { path, path_type, .. }: &IngressPath,
        is_regex: bool,
    ) -> Result<Location, LocationError> {
        let source = PathSource::Path(Reverse(Arc::clone(path)));
        if is_regex && &**path != "/" {
            let pattern = Pattern::new(&whole_path_expression(path)?)?;
            return Ok(Location::new(PathMatch::Regex(pattern), path.len(), source));
        }

        match path_type {
            PathType::Exact if !is_regex => {
                Ok(Location::new(PathMatch::Exact(encoded(path)?.into()), 0, source))
            }
            // ingress-nginx writes the prefix `/a` as `location /a/`, so `source` gets that slash too. Among Ingress paths of
            // equal length the text that sorts last wins, so the prefix wins over a regular expression `/a`.
            PathType::Prefix | PathType::ImplementationSpecific if !path.ends_with('/') => {
                let source = PathSource::Path(Reverse(format!("{path}/").into()));
                Ok(Location::new(PathMatch::Prefix(encoded(path)?.into()), path.len(), source))
            }
            _ => Location::text_prefix(path, source),
        }
    }

    /// The location for all paths that start with the text `path`, as in nginx, even in the middle of a segment.
    fn text_prefix(path: &str, source: PathSource) -> Result<Location, LocationError> {
        if path == "/" {
            return Ok(Location::root(source));
        }
        let path = encoded(path)?;
        let pattern = Pattern::new(&format!("{}.*", escaped(&path)))?;
        let length = path.strip_suffix('/').unwrap_or(&path).len();
        Ok(Location::new(PathMatch::Regex(pattern), length, source))
    }

    /// The location for a path whose regular expression cannot be compiled. Its requests must not reach another rule, so the
    /// location covers whatever the expression may have meant: all paths that start with its literal beginning.
    pub(super) fn widened(path: &Arc<str>) -> Location {
        let path_match = match Pattern::new(&format!("(?i){}.*", literal_start(path))) {
            Ok(pattern) => PathMatch::Regex(pattern),
            // The empty prefix matches every path.
            Err(_) => PathMatch::Prefix(Arc::default()),
        };
        Location::new(path_match, path.len(), PathSource::Path(Reverse(Arc::clone(path))))
    }

    /// For a path `/a/`, the location of `/a`, which nginx redirects to `/a/` unless it has a location of its own. `None`
    /// for the root, and for a path without a final slash.
    pub(super) fn without_slash(path: &str) -> Option<Location> {
        let trimmed = path.strip_suffix('/').filter(|trimmed| !trimmed.is_empty())?;
        let trimmed = encoded(trimmed).ok()?;
        let pattern = Pattern::new(&escaped(&trimmed)).ok()?;
        Some(Location::new(PathMatch::Regex(pattern), trimmed.len(), PathSource::Implied))
    }

    /// The location for the arguments of a snippet's `location` directive.
    pub(super) fn from_snippet(words: &[&str]) -> Result<Location, LocationError> {
        match *words {
            ["=", path] if path.starts_with('/') => {
                Ok(Location::new(PathMatch::Exact(encoded(path)?.into()), 0, PathSource::Host))
            }
            ["^~", path] | [path] if path.starts_with('/') => Location::text_prefix(path, PathSource::Host),
            [modifier @ ("~" | "~*"), text] => {
                let ignores_case = modifier == "~*";
                let pattern = search(check_no_encoded_characters(text)?, ignores_case)?;
                // nginx tries regular expressions before prefixes, so they get the greatest length.
                Ok(Location::new(PathMatch::Regex(pattern), usize::MAX, PathSource::Host))
            }
            _ => Err(LocationError::Syntax),
        }
    }
}

/// Whether a path is that of ACME challenges, which by default are neither redirected to HTTPS nor authenticated.
pub(crate) fn is_challenge_path(path: &str) -> bool {
    let Some(rest) = path.strip_prefix(ACME_PREFIX) else { return false };
    // A `(` starts a group, as in `/.well-known/acme-challenge(/|$)`.
    let ends_segment = rest.is_empty() || rest.starts_with(['/', '(']);
    ends_segment && !has_alternatives(path)
}

/// The text that all matches of an expression start with, found without parsing it.
pub(super) fn literal_start(expression: &str) -> String {
    if has_alternatives(expression) {
        return String::new();
    }

    let literal = expression.chars().take_while(|c| c.is_ascii_alphanumeric() || "/-_".contains(*c));
    let mut start: String = literal.take(MAX_PATH_BYTES).collect();
    // These quantifiers may make the last character optional.
    if expression.get(start.len()..).is_some_and(|rest| rest.starts_with(['?', '*', '{'])) {
        start.pop();
    }
    start
}

/// The substitution for `rewrite-target`: it replaces the whole path of a request by `target`, in which `$1` to `$9` are
/// the groups of the expression `path`.
pub(super) fn substitution(path: &str, target: &str) -> Result<Substitution, LocationError> {
    let is_printable = target.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    let mut after_dollars = target.split('$').skip(1);
    if !is_printable || !after_dollars.all(|rest| rest.starts_with(|c| matches!(c, '1'..='9'))) {
        return Err(LocationError::Target);
    }

    let pattern = format!("^{}", whole_path_expression(path)?);

    // The model writes a group as `\1`, where nginx writes `$1`.
    let replacement = check_length(target)?.replace('$', r"\");
    if let Ok(substitution) = Substitution::new(&pattern, &replacement) {
        return Ok(substitution);
    }

    // The target may refer to a group that the expression lacks. nginx treats that group as empty, but `Substitution`
    // rejects it. Appending nine empty groups makes all of `$1` to `$9` exist.
    let padded_pattern = pattern + &"()".repeat(9);
    Ok(Substitution::new(&padded_pattern, &replacement)?)
}

/// A pattern for the texts that contain a match of an expression.
pub(super) fn search(text: &str, ignores_case: bool) -> Result<Pattern, LocationError> {
    let flags = if ignores_case { "(?i)" } else { "" };
    Ok(Pattern::new(&format!("{flags}.*(?:{}).*", check_embeddable(text)?))?)
}

/// Compiles an expression whose capture groups are needed. A `Pattern` has no groups, so this returns a `Substitution`,
/// whose replacement is empty and unused.
pub(super) fn capturing(text: &str, ignores_case: bool) -> Result<Substitution, LocationError> {
    let flags = if ignores_case { "(?i)" } else { "" };
    Ok(Substitution::new(&format!("{flags}{}", check_embeddable(text)?), "")?)
}

/// A pattern that matches whatever any of `keys` matches in nginx's `map`. A plain key matches the whole text, ignoring
/// case. A key that starts with `~` is a regular expression, and with `~*` one that ignores case.
pub(super) fn any_key<'k>(keys: impl Iterator<Item = &'k str>) -> Result<Pattern, LocationError> {
    let mut alternatives = Vec::new();
    for key in keys.map(|key| key.trim().trim_matches('"')) {
        if let Some(expression) = key.strip_prefix("~*") {
            alternatives.push(format!(".*(?i:{}).*", check_embeddable(expression)?));
        } else if let Some(expression) = key.strip_prefix('~') {
            alternatives.push(format!(".*(?:{}).*", check_embeddable(expression)?));
        } else if !key.is_empty() {
            alternatives.push(format!("(?i:{})", escaped(key)));
        }
    }
    Ok(Pattern::new(&alternatives.join("|"))?)
}

/// Translates nginx's `~* "^PATH"` to an expression for the whole path. As in nginx, the `^` anchors only the first of
/// several alternatives.
fn whole_path_expression(path: &str) -> Result<String, LocationError> {
    let path = check_embeddable(check_no_encoded_characters(path)?)?;
    Ok(if has_alternatives(path) { format!("(?i).*?(?:^{path}).*") } else { format!("(?i)(?:{path}).*") })
}

/// Checks two things about an expression that the caller will embed in a larger one:
///
/// - It is valid by itself. Otherwise a text like `a)|(b` could break out of the group that the caller puts around it.
/// - It compiles to so little that it need not be charged to the memory budget for patterns.
fn check_embeddable(text: &str) -> Result<&str, LocationError> {
    if Pattern::repetition_bytes(check_length(text)?) > Pattern::FREE_REPETITION_BYTES {
        return Err(LocationError::TooLarge);
    }
    Pattern::validate(text)?;
    Ok(text)
}

/// Checks that an expression for paths has no character that is percent-encoded in a URL. nginx matches the decoded
/// path, and we match the encoded path. So with such a character we would miss requests that nginx matches.
fn check_no_encoded_characters(text: &str) -> Result<&str, LocationError> {
    let has_named_group = text.contains("(?<") || text.contains("(?P<");
    let has_encoded_character = text.contains(|c: char| !c.is_ascii_graphic() || c == '"');
    let has_literal_angle_bracket = text.contains(['<', '>']) && !has_named_group;
    if has_encoded_character || has_literal_angle_bracket || text.contains(r"\s") {
        return Err(LocationError::Encoded);
    }
    Ok(text)
}

/// Checks that a text has at most `MAX_PATH_BYTES`.
fn check_length(text: &str) -> Result<&str, LocationError> {
    if text.len() > MAX_PATH_BYTES { Err(LocationError::TooLarge) } else { Ok(text) }
}

/// Whether an expression has a `|` outside all groups and classes.
pub(super) fn has_alternatives(text: &str) -> bool {
    if text.len() <= MAX_PATH_BYTES
        && let Ok(expression) = Parser::new().parse(text)
    {
        return matches!(expression, Ast::Alternation(_));
    }
    seems_to_have_alternatives(text)
}

/// Scans an expression that cannot be parsed, such as one with look-around, for a `|` outside all groups and classes.
fn seems_to_have_alternatives(text: &str) -> bool {
    let mut depth = 0usize;
    let mut characters = text.chars();
    while let Some(next) = characters.next() {
        match next {
            // Skip an escaped character, and the content of a class.
            '\\' => _ = characters.next(),
            '[' => _ = characters.find(|c| *c == ']'),
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            '|' if depth == 0 => return true,
            _ => {}
        }
    }
    false
}

/// The canonical, percent-encoded form of a configured path. nginx compares decoded paths, so the configured text is taken
/// literally, even a `%`. We compare encoded paths, so the text has to be encoded as it would be in a request.
fn encoded(path: &str) -> Result<String, LocationError> {
    let mut text = String::new();
    for character in check_length(path)?.chars() {
        if character.is_ascii_control() || "% #?".contains(character) {
            text += &format!("%{:02X}", u32::from(character));
        } else {
            text.push(character);
        }
    }
    canonical_path(&text).map(Cow::into_owned).map_err(|_| LocationError::Syntax)
}

/// A regular expression that matches `text` literally.
pub(super) fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if METACHARACTERS.contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_path_matches_nothing_outside_the_challenges() {
        let is_challenge = |rest: &str| is_challenge_path(&format!("{ACME_PREFIX}{rest}"));
        assert_eq!(["", "/token", "(/|$)(.*)", "/(a|b)", "/[|]"].map(is_challenge), [true; 5]);
        let others = ["-x", "/.*|/admin", r"/[\](]|/admin", "/[](]|/admin", "/(?x)#(\n|/admin"];
        assert_eq!(others.map(is_challenge), [false; 5]);
    }
}
