//! The cost of a search that cannot be interrupted.

use regex_automata::nfa::thompson::{NFA, State};
use regex_automata::util::look::Look;

use super::CpuLimit;

impl CpuLimit {
    /// Counts the steps of searching a text, before the search starts. False if it must not start.
    #[must_use]
    pub fn charge_search(nfa: &NFA, text: &[u8]) -> bool {
        let worst_case = nfa.states().len().saturating_mul(text.len() + 1);
        CpuLimit::charge(if worst_case <= CpuLimit::STEPS { worst_case } else { visited_states(nfa, text) })
    }
}

/// The states that a search can be in, summed over the text's bytes until that exceeds [`CpuLimit::STEPS`].
/// Most large expressions, such as `^/[^/]{1,255}`, are in few of their states at a time.
#[cold]
fn visited_states(nfa: &NFA, text: &[u8]) -> usize {
    let mut visited_at = vec![usize::MAX; nfa.states().len()];
    let (mut current, mut next, mut steps) = (vec![nfa.start_unanchored()], Vec::new(), 0);
    for (at, &byte) in text.iter().enumerate() {
        while let Some(id) = current.pop() {
            let Some(visited) = visited_at.get_mut(id.as_usize()).filter(|it| **it != at) else { continue };
            *visited = at;
            steps += 1;
            match nfa.state(id) {
                State::ByteRange { trans } => next.extend(trans.matches_byte(byte).then_some(trans.next)),
                State::Sparse(sparse) => next.extend(sparse.matches_byte(byte)),
                State::Dense(dense) => next.extend(dense.matches_byte(byte)),
                State::Look { look: Look::Start, .. } if at > 0 => {}
                State::Look { next, .. } | State::Capture { next, .. } => current.push(*next),
                State::Union { alternates } => current.extend(alternates),
                State::BinaryUnion { alt1, alt2 } => current.extend([alt1, alt2]),
                State::Fail | State::Match { .. } => {}
            }
        }
        if next.is_empty() || steps > CpuLimit::STEPS {
            break;
        }
        std::mem::swap(&mut current, &mut next);
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_rejected_only_if_the_search_would_be_in_many_states_at_once() {
        let text = format!("/r/name/{}", "a".repeat(60_000));
        for (pattern, expected) in [
            ("^/r/([^/]{1,255})/(.*)$", Some(true)),
            ("session=[A-Za-z0-9_-]{20,256}", Some(true)),
            ("ahrefsbot|semrushbot|bytespider|petalbot|dotbot", Some(true)),
            ("[a-z]{255}!", None),
        ] {
            let nfa = NFA::new(pattern).unwrap();
            let is_allowed = CpuLimit::Full.run(|| CpuLimit::charge_search(&nfa, text.as_bytes()));
            assert_eq!(is_allowed, expected, "{pattern}");
        }
    }
}
