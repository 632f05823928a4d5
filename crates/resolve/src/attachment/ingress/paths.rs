//! Paths as the locations that ingress-nginx makes of them.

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
    /// Its precedence against another namespace that uses the host.
    pub(super) catch_all: Option<CatchAll>,
}

impl Location {
    fn new(path: PathMatch, length: usize, source: PathSource) -> Location {
        let rank = PathRank { length: u32::try_from(length).unwrap_or(u32::MAX), source };
        Location { path, rank, catch_all: None }
    }

    /// All paths that nothing longer matches.
    pub(super) fn root(source: PathSource) -> Location {
        Location::new(PathMatch::Prefix(Arc::default()), 0, source)
    }

    /// Only `/`, before any path of an Ingress.
    pub(super) fn app_root() -> Location {
        Location::new(PathMatch::Exact("/".into()), 0, PathSource::Host)
    }

    pub(super) fn of(
        IngressPath { path, path_type, .. }: &IngressPath,
        is_regex: bool,
    ) -> Result<Location, LocationError> {
        let source = PathSource::Path(Reverse(Arc::clone(path)));
        if is_regex && &**path != "/" {
            return Ok(Location::new(
                PathMatch::Regex(Pattern::new(&from_start(path)?)?),
                path.len(),
                source,
            ));
        }
        match path_type {
            PathType::Exact if !is_regex => {
                Ok(Location::new(PathMatch::Exact(encoded(path)?.into()), 0, source))
            }
            // nginx gets it with a final slash, and so prefers it to a `location` of the same text.
            PathType::Prefix | PathType::ImplementationSpecific if !path.ends_with('/') => {
                let source = PathSource::Path(Reverse(format!("{path}/").into()));
                Ok(Location::new(PathMatch::Prefix(encoded(path)?.into()), path.len(), source))
            }
            _ => Location::text_prefix(path, source),
        }
    }

    fn text_prefix(path: &str, source: PathSource) -> Result<Location, LocationError> {
        if path == "/" {
            return Ok(Location::root(source));
        }
        let path = encoded(path)?;
        let pattern = Pattern::new(&format!("{}.*", escaped(&path)))?;
        Ok(Location::new(PathMatch::Regex(pattern), path.strip_suffix('/').unwrap_or(&path).len(), source))
    }

    /// What a path that cannot be compiled may have meant: all that start with its literal beginning.
    pub(super) fn widened(path: &Arc<str>) -> Location {
        let matched = Pattern::new(&format!("(?i){}.*", literal_start(path)))
            .map_or_else(|_| PathMatch::Prefix(Arc::default()), PathMatch::Regex);
        Location::new(matched, path.len(), PathSource::Path(Reverse(Arc::clone(path))))
    }

    /// For `/a/`, the path `/a`, which nginx redirects unless it has a location of its own.
    pub(super) fn without_slash(path: &str) -> Option<Location> {
        let path = encoded(path.strip_suffix('/').filter(|rest| !rest.is_empty())?).ok()?;
        Some(Location::new(
            PathMatch::Regex(Pattern::new(&escaped(&path)).ok()?),
            path.len(),
            PathSource::Implied,
        ))
    }

    /// From the arguments of a `location` directive. nginx tries regular expressions before prefixes.
    pub(super) fn of_snippet(words: &[&str]) -> Result<Location, LocationError> {
        match *words {
            ["=", path] if path.starts_with('/') => {
                Ok(Location::new(PathMatch::Exact(encoded(path)?.into()), 0, PathSource::Host))
            }
            ["^~", path] | [path] if path.starts_with('/') => Location::text_prefix(path, PathSource::Host),
            [modifier @ ("~" | "~*"), text] => Ok(Location::new(
                PathMatch::Regex(search(for_path(text)?, modifier == "~*")?),
                usize::MAX,
                PathSource::Host,
            )),
            _ => Err(LocationError::Syntax),
        }
    }
}

/// Whether a path is that of ACME challenges, which by default are neither redirected to HTTPS nor authenticated.
pub(crate) fn is_challenge_path(path: &str) -> bool {
    let rest = path.strip_prefix(ACME_PREFIX);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '('])) && !has_alternatives(path)
}

/// The text that all matches of an expression start with, found without parsing it.
pub(super) fn literal_start(expression: &str) -> String {
    let is_literal = |c: &char| c.is_ascii_alphanumeric() || "/-_".contains(*c);
    let mut start: String = expression.chars().take_while(is_literal).take(MAX_PATH_BYTES).collect();
    if has_alternatives(expression) {
        start.clear();
    } else if expression.get(start.len()..).is_some_and(|rest| rest.starts_with(['?', '*', '{'])) {
        start.pop();
    }
    start
}

/// The replacement of a whole path by a `rewrite-target`.
pub(super) fn substitution(path: &str, target: &str) -> Result<Substitution, LocationError> {
    let is_group = |piece: &str| piece.starts_with(|c| matches!(c, '1'..='9'));
    let is_printable = target.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    if !is_printable || !target.split('$').skip(1).all(is_group) {
        return Err(LocationError::Target);
    }
    let pattern = format!("^{}", from_start(path)?);
    let replacement = limited(target)?.replace('$', r"\");
    // In nginx, a group that does not exist is empty.
    Ok(Substitution::new(&pattern, &replacement)
        .or_else(|_| Substitution::new(&(pattern + &"()".repeat(9)), &replacement))?)
}

/// A pattern for the texts that contain a match of an expression.
pub(super) fn search(text: &str, ignores_case: bool) -> Result<Pattern, LocationError> {
    let flags = if ignores_case { "(?i)" } else { "" };
    Ok(Pattern::new(&format!("{flags}.*(?:{}).*", checked(text)?))?)
}

/// An expression whose groups are needed.
pub(super) fn capturing(text: &str, ignores_case: bool) -> Result<Substitution, LocationError> {
    Ok(Substitution::new(&format!("{}{}", if ignores_case { "(?i)" } else { "" }, checked(text)?), "")?)
}

/// A pattern for the keys of nginx's `map`: whole texts in any case, and expressions after `~` or `~*`.
pub(super) fn any_key<'k>(keys: impl Iterator<Item = &'k str>) -> Result<Pattern, LocationError> {
    let alternative = |key: &str| match key.strip_prefix('~').map(|rest| (rest.strip_prefix('*'), rest)) {
        Some((Some(text), _)) => checked(text).map(|text| format!(".*(?i:{text}).*")),
        Some((None, text)) => checked(text).map(|text| format!(".*(?:{text}).*")),
        None => Ok(format!("(?i:{})", escaped(key))),
    };
    let keys = keys.map(|key| key.trim().trim_matches('"')).filter(|key| !key.is_empty());
    Ok(Pattern::new(&keys.map(alternative).collect::<Result<Vec<_>, _>>()?.join("|"))?)
}

/// nginx's `~* "^PATH"`, as an expression for the whole path. That anchors only the first of several alternatives.
fn from_start(path: &str) -> Result<String, LocationError> {
    let path = checked(for_path(path)?)?;
    Ok(if has_alternatives(path) { format!("(?i).*?(?:^{path}).*") } else { format!("(?i)(?:{path}).*") })
}

/// An expression that is whole, so that it cannot close the group around it, and too small to need a budget.
fn checked(text: &str) -> Result<&str, LocationError> {
    if Pattern::repetition_bytes(limited(text)?) > Pattern::FREE_REPETITION_BYTES {
        return Err(LocationError::TooLarge);
    }
    Pattern::validate(text)?;
    Ok(text)
}

/// An expression that would miss the paths that nginx matches after decoding them is an error.
fn for_path(text: &str) -> Result<&str, LocationError> {
    let names_group = text.contains("(?<") || text.contains("(?P<");
    let is_encoded = |c: char| !c.is_ascii_graphic() || c == '"' || (matches!(c, '<' | '>') && !names_group);
    if text.contains(is_encoded) || text.contains(r"\s") { Err(LocationError::Encoded) } else { Ok(text) }
}

fn limited(text: &str) -> Result<&str, LocationError> {
    if text.len() > MAX_PATH_BYTES { Err(LocationError::TooLarge) } else { Ok(text) }
}

/// Whether an expression has a `|` outside all groups and classes.
pub(super) fn has_alternatives(text: &str) -> bool {
    match limited(text).ok().and_then(|text| Parser::new().parse(text).ok()) {
        Some(expression) => matches!(expression, Ast::Alternation(_)),
        None => seems_to_have_alternatives(text),
    }
}

/// The same for an expression that cannot be parsed, such as one with look-around.
fn seems_to_have_alternatives(text: &str) -> bool {
    let mut depth = 0usize;
    let mut characters = text.chars();
    while let Some(next) = characters.next() {
        match next {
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

/// nginx compares decoded paths, and we canonical ones.
fn encoded(path: &str) -> Result<String, LocationError> {
    let needs_escape = |c: char| c.is_ascii_control() || "% #?".contains(c);
    let escape = |c: char| if needs_escape(c) { format!("%{:02X}", u32::from(c)) } else { c.to_string() };
    let text: String = limited(path)?.chars().map(escape).collect();
    canonical_path(&text).map(Cow::into_owned).map_err(|_| LocationError::Syntax)
}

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
