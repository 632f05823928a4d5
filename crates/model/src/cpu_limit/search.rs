//! The cost of a regular expression's search, which is charged in advance because a search cannot be interrupted.

use regex_automata::nfa::thompson::{NFA, State};
use regex_automata::util::look::Look;

use super::CpuLimit;

impl CpuLimit {
    /// Charges the steps of searching `text`, before the search starts. Returns `false` if the search must not start.
    #[must_use]
    pub fn charge_search(nfa: &NFA, text: &[u8]) -> bool {
        // At worst, every state of the NFA is active at every position, including the end of the text (the `+ 1`). That
        // bound is cheap to compute, but far too high for most large expressions. So if it alone would exceed the
        // limit, simulate the search to get a closer bound.
        let worst_case = nfa.states().len().saturating_mul(text.len() + 1);
        let steps = if worst_case <= CpuLimit::STEPS { worst_case } else { count_visited_states(nfa, text) };
        CpuLimit::charge(steps)
    }
}

/// Simulates the NFA on the text, and counts the states that are active at each byte. Stops once the count exceeds
/// [`CpuLimit::STEPS`].
///
/// Most large expressions, such as `^/[^/]{1,255}`, have only a few states active at a time. For them, this count is
/// much lower than the number of states times the length of the text.
#[cold]
fn count_visited_states(nfa: &NFA, text: &[u8]) -> usize {
    // For each state, the position at which it was last counted, so that it counts only once per position.
    // `usize::MAX` means never.
    let mut last_visits = vec![usize::MAX; nfa.states().len()];
    let mut current_states = vec![nfa.start_unanchored()];
    let mut next_states = Vec::new();
    let mut steps = 0;

    for (position, &byte) in text.iter().enumerate() {
        while let Some(id) = current_states.pop() {
            let Some(last_visit) = last_visits.get_mut(id.as_usize()) else { continue };
            if *last_visit == position {
                continue;
            }
            *last_visit = position;
            steps += 1;

            match nfa.state(id) {
                // These states consume the byte, and lead to a state at the next position.
                State::ByteRange { trans } => {
                    if trans.matches_byte(byte) {
                        next_states.push(trans.next);
                    }
                }
                State::Sparse(sparse) => next_states.extend(sparse.matches_byte(byte)),
                State::Dense(dense) => next_states.extend(dense.matches_byte(byte)),
                // `^` fails after the first byte.
                State::Look { look: Look::Start, .. } if position > 0 => {}

                // These states consume nothing, and lead to other states at the same position. Assertions other than
                // `^` are assumed to hold. That can make the count too high, but never too low.
                State::Look { next, .. } | State::Capture { next, .. } => current_states.push(*next),
                State::Union { alternates } => current_states.extend(alternates),
                State::BinaryUnion { alt1, alt2 } => current_states.extend([alt1, alt2]),
                State::Fail | State::Match { .. } => {}
            }
        }

        if next_states.is_empty() || steps > CpuLimit::STEPS {
            break;
        }
        std::mem::swap(&mut current_states, &mut next_states);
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
