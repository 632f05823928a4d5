//! Search and replace with a regular expression.

use std::sync::Arc;

use regex_automata::Span;
use regex_automata::meta::Regex;
use regex_automata::nfa::thompson;
use serde::{Deserialize, Serialize};

use super::{Pattern, PatternError, translate};
use crate::CpuLimit;

/// Replaces every match of a regular expression, as RE2's `GlobalReplace` does.
///
/// The syntax is that of [`Pattern`], but the expression is not anchored. In the replacement, `\0` to `\9` are capture
/// groups and `\\` is a backslash.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(try_from = "SubstitutionText", into = "SubstitutionText")]
pub struct Substitution {
    text: SubstitutionText,
    regex: Arc<Regex>,
    /// The same expression as an NFA, which only serves to estimate the cost of a search.
    nfa: thompson::NFA,
    /// The parsed replacement.
    pieces: Arc<[Piece]>,
}

/// A substitution as written, which is also its serialized form.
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
    /// The names of the variables `$1` to `$9`, which hold the groups of a match in the nginx snippets of an Ingress.
    pub const GROUP_NAMES: [&str; 9] = ["1", "2", "3", "4", "5", "6", "7", "8", "9"];

    /// Compiles an expression and its replacement.
    ///
    /// # Errors
    /// As [`Pattern::new`], and when the replacement has an unknown escape or names a group that does not exist.
    pub fn new(pattern: &str, replacement: &str) -> Result<Substitution, PatternError> {
        let hir = translate(pattern)?;
        let nfa_config = thompson::Config::new().utf8(false).nfa_size_limit(Some(Pattern::MAX_BYTES));
        let nfa = thompson::Compiler::new()
            .configure(nfa_config)
            .build_from_hir(&hir)
            .map_err(|error| PatternError::from_compiler(error.size_limit(), &error))?;

        // Even a short expression can have millions of DFA states. So the cache of those states is limited to a multiple
        // of the NFA's size, and to 2 MiB.
        let cache_bytes = (32 * nfa.memory_usage()).min(2 << 20);
        let regex_config = Regex::config()
            .utf8_empty(false)
            .nfa_size_limit(Some(Pattern::MAX_BYTES))
            .hybrid_cache_capacity(cache_bytes);
        let regex = Regex::builder()
            .configure(regex_config)
            .build_from_hir(&hir)
            .map_err(|error| PatternError::from_compiler(error.size_limit(), &error))?;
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

    /// The groups of the first match, from `\1` on. A group that took no part in the match is empty.
    ///
    /// `None` without a match, or if the work exceeds a [`CpuLimit`].
    #[must_use]
    pub fn groups<'t>(&self, text: &'t [u8]) -> Option<Vec<&'t [u8]>> {
        if !CpuLimit::charge_search(&self.nfa, text) {
            return None;
        }
        let captures = self.regex.captures_iter(text).next()?;
        Some(captures.iter().skip(1).map(|span| group_text(text, span)).collect())
    }

    /// The text with every match replaced. `None` if the result would exceed `limit` bytes, or if the work exceeds a
    /// [`CpuLimit`].
    #[must_use]
    pub fn apply(&self, text: &[u8], limit: usize) -> Option<Vec<u8>> {
        let mut result = Vec::with_capacity(text.len());
        let mut copied_up_to = 0;

        // A search cannot be interrupted, so it must be charged to the CPU limit before it starts. The iterator searches
        // once before each turn of the loop. So we charge here for the first search, and at the end of each turn for the
        // next one.
        if !self.charge_replacement(text) {
            return None;
        }
        for captures in self.regex.captures_iter(text) {
            let matched = captures.get_match()?;
            result.extend_from_slice(text.get(copied_up_to..matched.start())?);
            for piece in self.pieces.iter() {
                match *piece {
                    Piece::Byte(byte) => result.push(byte),
                    Piece::Group(index) => {
                        result.extend_from_slice(group_text(text, captures.get_group(index)));
                    }
                }
                if result.len() > limit {
                    return None;
                }
            }

            copied_up_to = matched.end();
            if !self.charge_replacement(text.get(copied_up_to..)?) {
                return None;
            }
        }

        result.extend_from_slice(text.get(copied_up_to..)?);
        (result.len() <= limit).then_some(result)
    }

    /// Charges the steps of finding and replacing the next match in `rest`. Returns false if the work has to stop.
    fn charge_replacement(&self, rest: &[u8]) -> bool {
        CpuLimit::charge_search(&self.nfa, rest) && CpuLimit::charge(self.pieces.len())
    }
}

/// The text that a capture group matched. Empty if the group took no part in the match.
fn group_text(text: &[u8], span: Option<Span>) -> &[u8] {
    span.and_then(|span| text.get(span.range())).unwrap_or_default()
}

/// Parses a replacement for an expression that has `group_count` groups, including group 0 for the whole match.
fn parse_replacement(replacement: &str, group_count: usize) -> Result<Vec<Piece>, PatternError> {
    let mut pieces = Vec::new();
    let mut bytes = replacement.bytes();
    while let Some(byte) = bytes.next() {
        if byte != b'\\' {
            pieces.push(Piece::Byte(byte));
            continue;
        }

        match bytes.next() {
            Some(b'\\') => pieces.push(Piece::Byte(b'\\')),
            Some(digit @ b'0'..=b'9') => {
                let group = usize::from(digit - b'0');
                if group >= group_count {
                    return Err(PatternError::syntax(format!("the expression has no group {group}")));
                }
                pieces.push(Piece::Group(group));
            }
            _ => return Err(PatternError::syntax("a backslash must be followed by a digit or a backslash")),
        }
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
