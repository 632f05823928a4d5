//! Limits the memory of regular expressions with counted repetitions, such as `x{1000}`.
//!
//! The compiler makes one copy of `x` for each repeat. This is the only syntax by which a short expression compiles to
//! a large automaton (an NFA), so a few routes could use up the proxy's memory. This module helps in two ways:
//!
//! - `added_bytes` estimates the memory without compiling, so that the caller can check it against a budget.
//! - `relaxed` makes a cheap replacement for an expression that is over the budget. A route rule with such an expression
//!   cannot be served. But if the rule were simply dropped, its requests would go to some other rule. So the rule is
//!   kept with the replacement, which matches at least the same requests, and responds to them with 500.

use regex_syntax::ParserBuilder;
use regex_syntax::ast::{self, Ast, RepetitionKind, RepetitionRange};
use regex_syntax::hir::{Class, Hir, HirKind};
use regex_syntax::utf8::Utf8Sequences;

/// The bytes to allow for one NFA state. This is twice the size of a state, because states are kept in a vector that
/// grows by doubling, so up to half of it may be unused.
const STATE_BYTES: usize = 48;

/// The bytes to allow for one entry in a state's list of transitions. This too is twice the real size.
const TRANSITION_BYTES: usize = 16;

/// The estimated bytes that counted repetitions add to a compiled expression; 0 if it does not parse.
pub(super) fn added_bytes(text: &str) -> usize {
    if !text.contains('{') {
        return 0;
    }
    let Ok(hir) = ParserBuilder::new().unicode(false).utf8(false).build().parse(text) else { return 0 };
    let with_all_copies = estimated_bytes(&hir, u32::MAX);
    let with_one_copy = estimated_bytes(&hir, 1);
    with_all_copies.saturating_sub(with_one_copy)
}

/// The estimated bytes of a whole expression that is compiled with Unicode support, as those in CEL conditions are.
/// Such an expression can be large even without repetitions: `\w` alone takes a thousand states. Returns 0 if the
/// expression does not parse.
pub(crate) fn unicode_bytes(text: &str) -> usize {
    regex_syntax::parse(text).map_or(0, |hir| estimated_bytes(&hir, u32::MAX))
}

/// The estimated bytes of an expression's automaton, if no repetition has more than `max_copies` copies.
fn estimated_bytes(hir: &Hir, max_copies: u32) -> usize {
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => STATE_BYTES,
        HirKind::Literal(literal) => literal.0.len() * STATE_BYTES,
        HirKind::Class(Class::Bytes(class)) => branch_bytes(class.ranges().len()),
        HirKind::Class(Class::Unicode(class)) if class.is_ascii() => branch_bytes(class.ranges().len()),
        HirKind::Class(Class::Unicode(class)) => {
            // The automaton reads bytes, so a range of characters is compiled as several ranges of UTF-8 sequences.
            let sequences = class.iter().flat_map(|range| Utf8Sequences::new(range.start(), range.end()));
            sequences.count() * STATE_BYTES
        }
        HirKind::Capture(capture) => estimated_bytes(&capture.sub, max_copies),
        HirKind::Concat(parts) => total_bytes(parts, max_copies),
        HirKind::Alternation(choices) => {
            total_bytes(choices, max_copies).saturating_add(branch_bytes(choices.len()))
        }
        HirKind::Repetition(repetition) => {
            // The operand is compiled once for each repeat: `x{2,5}` has five copies. `x{2,}` has two, and loops on the
            // last one. Even `x*` needs one copy.
            let copies = repetition.max.unwrap_or(repetition.min).clamp(1, max_copies);
            let copies_bytes = estimated_bytes(&repetition.sub, max_copies).saturating_mul(copies as usize);

            // Each optional copy, or the loop, takes a state that chooses whether to go on.
            let choice_states = copies.saturating_sub(repetition.min).max(1);
            copies_bytes.saturating_add((choice_states as usize).saturating_mul(STATE_BYTES))
        }
    }
}

/// The sum of the `estimated_bytes` of several expressions.
fn total_bytes(parts: &[Hir], max_copies: u32) -> usize {
    parts.iter().map(|part| estimated_bytes(part, max_copies)).fold(0, usize::saturating_add)
}

/// The estimated bytes of a state with this many transitions.
fn branch_bytes(transitions: usize) -> usize {
    // The estimate is on the high side: it allows for a list that is a little longer than needed.
    const SPARE_TRANSITIONS: usize = 2;

    // A single transition is stored in the state itself. Several transitions need a separate list.
    if transitions > 1 {
        STATE_BYTES + (transitions + SPARE_TRANSITIONS) * TRANSITION_BYTES
    } else {
        STATE_BYTES
    }
}

/// A cheaper expression that matches everything that `text` matches. Each `{min,max}` becomes `{min,}`, which needs no
/// copies beyond `min`. Each `min` is also lowered to at most `highest_min`. `ast` is the parsed form of `text`.
pub(super) fn relaxed(text: &str, ast: &Ast, highest_min: u32) -> String {
    let Ok(repetitions) = ast::visit(ast, RepetitionCollector(Vec::new()));

    // Replace the operators from the last to the first, so that the offsets of those still to be replaced stay valid.
    let mut relaxed = text.to_owned();
    for repetition in repetitions.iter().rev() {
        let lazy = if repetition.is_greedy { "" } else { "?" };
        let operator = format!("{{{},}}{lazy}", repetition.min.min(highest_min));
        relaxed.replace_range(repetition.operator.clone(), &operator);
    }

    // In route matching, a longer expression takes precedence over a shorter one. The result must not lose precedence, so
    // pad it back to its old length with empty groups, `()`, of two bytes each. They go before the first repetition,
    // because the replacements above have not moved that offset.
    if let Some(first_start) = repetitions.iter().map(|repetition| repetition.start).min() {
        let lost_bytes = text.len().saturating_sub(relaxed.len());
        relaxed.insert_str(first_start, &"()".repeat(lost_bytes.div_ceil(2)));
    }
    relaxed
}

/// A counted repetition, by byte offsets in its expression.
struct Repetition {
    /// Where the repeated operand begins.
    start: usize,
    /// Where the operator is, such as `{2,5}`.
    operator: std::ops::Range<usize>,
    min: u32,
    is_greedy: bool,
}

/// Collects counted repetitions in the order of their operators.
struct RepetitionCollector(Vec<Repetition>);

impl ast::Visitor for RepetitionCollector {
    type Output = Vec<Repetition>;
    type Err = std::convert::Infallible;

    fn finish(self) -> Result<Self::Output, Self::Err> {
        Ok(self.0)
    }

    fn visit_post(&mut self, node: &Ast) -> Result<(), Self::Err> {
        use RepetitionRange::{AtLeast, Bounded, Exactly};
        if let Ast::Repetition(repetition) = node
            && let RepetitionKind::Range(Exactly(min) | AtLeast(min) | Bounded(min, _)) = repetition.op.kind
        {
            self.0.push(Repetition {
                start: repetition.span.start.offset,
                operator: repetition.op.span.start.offset..repetition.op.span.end.offset,
                min,
                is_greedy: repetition.greedy,
            });
        }
        Ok(())
    }
}
