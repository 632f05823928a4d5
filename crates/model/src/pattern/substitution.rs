//! Search and replace with a regular expression.

use std::sync::Arc;

use regex_automata::meta::Regex;
use regex_automata::nfa::thompson;
use serde::{Deserialize, Serialize};

use super::{Pattern, PatternError, Reason, translate};
use crate::CpuLimit;

/// Replaces every match of a regular expression, as RE2's `GlobalReplace` does. The syntax is that of [`Pattern`], but the
/// expression is not anchored. In the replacement, `\0` to `\9` are capture groups and `\\` is a backslash.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(try_from = "SubstitutionText", into = "SubstitutionText")]
pub struct Substitution {
    text: SubstitutionText,
    regex: Arc<Regex>,
    /// Gives the cost of a search.
    nfa: thompson::NFA,
    pieces: Arc<[Piece]>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct SubstitutionText {
    pattern: Arc<str>,
    replacement: Arc<str>,
}

/// A part of a replacement.
#[derive(Clone, Copy, Debug)]
enum Piece {
    Byte(u8),
    Group(usize),
}

impl Substitution {
    /// The names of the variables that a match sets in a snippet: `$1` to `$9`.
    pub const GROUP_NAMES: [&str; 9] = ["1", "2", "3", "4", "5", "6", "7", "8", "9"];

    /// Compiles an expression and its replacement.
    ///
    /// # Errors
    /// As [`Pattern::new`], and when the replacement has an unknown escape or names a group that does not exist.
    pub fn new(pattern: &str, replacement: &str) -> Result<Substitution, PatternError> {
        let hir = translate(pattern)?;
        let to_error = |size_limit: Option<usize>, message: String| {
            size_limit.map_or_else(|| PatternError::syntax(message), |_| PatternError(Reason::TooLarge))
        };
        let config = thompson::Config::new().utf8(false).nfa_size_limit(Some(Pattern::MAX_BYTES));
        let nfa = thompson::Compiler::new().configure(config).build_from_hir(&hir);
        let nfa = nfa.map_err(|error| to_error(error.size_limit(), error.to_string()))?;
        // In proportion to its size, because even a short expression can have millions of DFA states.
        let cache_bytes = (32 * nfa.memory_usage()).min(2 << 20);
        let config = Regex::config()
            .utf8_empty(false)
            .nfa_size_limit(Some(Pattern::MAX_BYTES))
            .hybrid_cache_capacity(cache_bytes);
        let regex = Regex::builder().configure(config).build_from_hir(&hir);
        let regex = regex.map_err(|error| to_error(error.size_limit(), error.to_string()))?;
        let pieces = parse_replacement(replacement, regex.captures_len())?.into();
        let text = SubstitutionText { pattern: pattern.into(), replacement: replacement.into() };
        Ok(Substitution { text, regex: Arc::new(regex), nfa, pieces })
    }

    /// The expression as written.
    #[must_use]
    pub fn pattern(&self) -> &str {
        &self.text.pattern
    }

    /// The replacement as written.
    #[must_use]
    pub fn replacement(&self) -> &str {
        &self.text.replacement
    }

    /// The groups of the first match, from `\1` on. `None` without a match, or if the work exceeds a [`CpuLimit`].
    #[must_use]
    pub fn groups<'t>(&self, text: &'t [u8]) -> Option<Vec<&'t [u8]>> {
        CpuLimit::charge_search(&self.nfa, text).then_some(())?;
        let captures = self.regex.captures_iter(text).next()?;
        Some(
            captures
                .iter()
                .skip(1)
                .map(|span| span.and_then(|at| text.get(at.range())).unwrap_or_default())
                .collect(),
        )
    }

    /// The text with every match replaced. `None` if the result would exceed `limit` bytes, or the work a [`CpuLimit`].
    #[must_use]
    pub fn apply(&self, text: &[u8], limit: usize) -> Option<Vec<u8>> {
        let (mut result, mut copied) = (Vec::with_capacity(text.len()), 0);
        let charge_search = |from: usize| {
            (CpuLimit::charge_search(&self.nfa, text.get(from..)?) && CpuLimit::charge(self.pieces.len()))
                .then_some(())
        };
        charge_search(0)?;
        for captures in self.regex.captures_iter(text) {
            let matched = captures.get_match()?;
            result.extend_from_slice(text.get(copied..matched.start())?);
            for piece in self.pieces.iter() {
                match *piece {
                    Piece::Byte(byte) => result.push(byte),
                    Piece::Group(index) => {
                        let group = captures.get_group(index).and_then(|span| text.get(span.range()));
                        result.extend_from_slice(group.unwrap_or_default());
                    }
                }
                if result.len() > limit {
                    return None;
                }
            }
            copied = matched.end();
            charge_search(copied)?;
        }
        result.extend_from_slice(text.get(copied..)?);
        (result.len() <= limit).then_some(result)
    }
}

fn parse_replacement(replacement: &str, groups: usize) -> Result<Vec<Piece>, PatternError> {
    let (mut pieces, mut bytes) = (Vec::new(), replacement.bytes());
    while let Some(byte) = bytes.next() {
        // `None` is an ordinary byte. `Some` is a backslash, with the byte after it if there is one.
        pieces.push(match (byte == b'\\').then(|| bytes.next()) {
            None => Piece::Byte(byte),
            Some(Some(b'\\')) => Piece::Byte(b'\\'),
            Some(Some(digit @ b'0'..=b'9')) => {
                let group = usize::from(digit - b'0');
                if group >= groups {
                    return Err(PatternError::syntax(format!("the expression has no group {group}")));
                }
                Piece::Group(group)
            }
            Some(_) => {
                return Err(PatternError::syntax("a backslash must be followed by a digit or a backslash"));
            }
        });
    }
    Ok(pieces)
}

impl PartialEq for Substitution {
    fn eq(&self, other: &Substitution) -> bool {
        self.text == other.text
    }
}

impl Eq for Substitution {}

impl TryFrom<SubstitutionText> for Substitution {
    type Error = PatternError;

    fn try_from(text: SubstitutionText) -> Result<Substitution, PatternError> {
        Substitution::new(&text.pattern, &text.replacement)
    }
}

impl From<Substitution> for SubstitutionText {
    fn from(substitution: Substitution) -> SubstitutionText {
        substitution.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_match_is_replaced() {
        for (pattern, replacement, text, expected) in [
            (
                "^/service/([^/]+)(/.*)$",
                r"\2/instance/\1",
                "/service/foo/v1/api",
                Some("/v1/api/instance/foo"),
            ),
            ("one", "two", "/one/x/one", Some("/two/x/two")),
            ("(?i)/X/", "/y/", "/a/x/b", Some("/a/y/b")),
            ("(a)|b", r"[\1\\]", "ab", Some(r"[a\][\]")),
            ("absent", "x", "/path", Some("/path")),
            (".", r"\0\0\0\0", "/too-long", None),
        ] {
            let result = Substitution::new(pattern, replacement).unwrap().apply(text.as_bytes(), 32);
            assert_eq!(result.as_deref(), expected.map(str::as_bytes), "{pattern} on {text}");
        }
    }

    #[test]
    fn a_replacement_may_name_only_existing_groups() {
        let error = |replacement| Substitution::new("(a)", replacement).unwrap_err().to_string();
        assert_eq!(error(r"\2"), "the expression has no group 2");
        assert_eq!(error(r"\n"), "a backslash must be followed by a digit or a backslash");
    }

    #[test]
    fn each_search_counts_against_the_cpu_limit() {
        let substitution = Substitution::new("a", "b").unwrap();
        let apply = |byte| CpuLimit::Quick.run(|| substitution.apply(&[byte; 1000], 1000));
        assert_eq!([apply(b'x'), apply(b'a')], [Some(Some(vec![b'x'; 1000])), None]);
    }
}
