//! Counted repetitions (`x{1000}`): the only syntax by which a short expression compiles to a large automaton.
//!
//! `added_bytes` estimates their memory without compiling, so that it can be charged to a budget. `relaxed` rewrites an
//! expression that costs too much into a cheap one that matches at least as much. Its rule can then fail those
//! requests, which would otherwise fall through to another rule.

use regex_syntax::ParserBuilder;
use regex_syntax::ast::{self, Ast, RepetitionKind, RepetitionRange};
use regex_syntax::hir::{Class, Hir, HirKind};
use regex_syntax::utf8::Utf8Sequences;

/// Bytes per NFA state: twice its size, because the list of states grows by doubling.
const STATE_BYTES: usize = 48;

/// Bytes for each further transition of a state, doubled for the same reason.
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

/// The estimated bytes of a whole compiled expression that has Unicode classes, where `\w` alone takes a thousand
/// states. Returns 0 if the expression does not parse.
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
            let sequences = class.iter().flat_map(|range| Utf8Sequences::new(range.start(), range.end()));
            sequences.count() * STATE_BYTES
        }
        HirKind::Capture(capture) => estimated_bytes(&capture.sub, max_copies),
        HirKind::Concat(parts) => total_bytes(parts, max_copies),
        HirKind::Alternation(choices) => {
            total_bytes(choices, max_copies).saturating_add(branch_bytes(choices.len()))
        }
        HirKind::Repetition(repetition) => {
            // The operand is compiled once for each repeat. An unbounded repetition loops on its last copy.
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

/// The estimated bytes of a state with this many transitions. A single transition fits in the state itself.
fn branch_bytes(transitions: usize) -> usize {
    if transitions > 1 { STATE_BYTES + (transitions + 2) * TRANSITION_BYTES } else { STATE_BYTES }
}

/// The expression with each `{min,max}` rewritten to `{min,}`, and each `min` lowered to at most `highest_min`. The
/// result matches all that the original matches, and is at least as long.
pub(super) fn relaxed(text: &str, ast: &Ast, highest_min: u32) -> String {
    let Ok(repetitions) = ast::visit(ast, RepetitionCollector(Vec::new()));

    // From the end, so that the offsets of the remaining operators stay valid.
    let mut relaxed = text.to_owned();
    for repetition in repetitions.iter().rev() {
        let lazy = if repetition.is_greedy { "" } else { "?" };
        let operator = format!("{{{},}}{lazy}", repetition.min.min(highest_min));
        relaxed.replace_range(repetition.operator.clone(), &operator);
    }

    // Length decides the precedence of expressions, so empty groups make up for what was lost. They go before the first
    // repetition, whose offset has not changed.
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
