//! The regular expression of a call of `matches`.

use regex::{Regex, RegexBuilder};
use regex_syntax::hir::{Hir, HirKind};

/// The DFA states that a pattern may keep on each thread, in bytes. Even a short one can have millions.
const CACHE_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct Pattern {
    regex: Regex,
    /// The most states of its NFA that a search can be in at once.
    states: usize,
}

impl Pattern {
    /// `None` if it is invalid, or compiles to more than `max_bytes`.
    pub(crate) fn new(text: &str, max_bytes: usize) -> Option<Pattern> {
        let regex = RegexBuilder::new(text).size_limit(max_bytes).dfa_size_limit(CACHE_BYTES).build().ok()?;
        Some(Pattern { regex, states: states(&regex_syntax::parse(text).ok()?) })
    }

    /// Whether the text contains a match. A search cannot be interrupted, so `may_spend` is first given its worst case.
    pub(crate) fn search(&self, text: &str, may_spend: fn(usize) -> bool) -> Option<bool> {
        may_spend(self.states.saturating_mul(text.len())).then(|| self.regex.is_match(text))
    }
}

/// The pattern has compiled within its limit, so this cannot overflow.
fn states(hir: &Hir) -> usize {
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(_) => 1,
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Capture(capture) => states(&capture.sub),
        HirKind::Concat(parts) | HirKind::Alternation(parts) => parts.iter().map(states).sum(),
        HirKind::Repetition(repeated) => {
            states(&repeated.sub) * repeated.max.unwrap_or(repeated.min).max(1) as usize
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_costs_its_states_times_the_length_of_its_text() {
        let pattern = Pattern::new(r"ab\w{7}c*", 1 << 20).unwrap();
        let search = |text| pattern.search(text, |steps| steps <= 100);
        assert_eq!(["ab1234567c", "ba1234567c", "ab1234567cc"].map(search), [Some(true), Some(false), None]);
    }
}
