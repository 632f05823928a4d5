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

/// Bytes of one further transition of a state, likewise.
const TRANSITION_BYTES: usize = 16;

/// The estimated bytes that counted repetitions add to a compiled expression; 0 if it does not parse.
pub(super) fn added_bytes(text: &str) -> usize {
    if !text.contains('{') {
        return 0;
    }
    let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(text);
    parsed.map_or(0, |hir| size(&hir, u32::MAX).saturating_sub(size(&hir, 1)))
}

/// The estimated bytes of a whole expression whose classes are Unicode's, in which `\w` alone has a thousand states; 0 if
/// it does not parse.
pub(crate) fn unicode_bytes(text: &str) -> usize {
    regex_syntax::parse(text).map_or(0, |hir| size(&hir, u32::MAX))
}

/// The estimated bytes of an automaton in which no repetition has more than `max_copies` copies.
fn size(hir: &Hir, max_copies: u32) -> usize {
    let sum = |parts: &[Hir]| parts.iter().map(|part| size(part, max_copies)).fold(0, usize::saturating_add);
    let branching = |ways: usize| STATE_BYTES + if ways > 1 { (ways + 2) * TRANSITION_BYTES } else { 0 };
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => STATE_BYTES,
        HirKind::Literal(literal) => literal.0.len() * STATE_BYTES,
        HirKind::Class(Class::Bytes(class)) => branching(class.ranges().len()),
        HirKind::Class(Class::Unicode(class)) if class.is_ascii() => branching(class.ranges().len()),
        HirKind::Class(Class::Unicode(class)) => {
            class.iter().flat_map(|range| Utf8Sequences::new(range.start(), range.end())).count()
                * STATE_BYTES
        }
        HirKind::Capture(capture) => size(&capture.sub, max_copies),
        HirKind::Concat(parts) => sum(parts),
        HirKind::Alternation(choices) => sum(choices).saturating_add(branching(choices.len())),
        HirKind::Repetition(repetition) => {
            let copies = repetition.max.unwrap_or(repetition.min).clamp(1, max_copies);
            let optional = copies.saturating_sub(repetition.min).max(1);
            let repeated = size(&repetition.sub, max_copies).saturating_mul(copies as usize);
            repeated.saturating_add((optional as usize).saturating_mul(STATE_BYTES))
        }
    }
}

/// The expression with each `{min,max}` rewritten to `{min,}`, and `min` lowered to `max_min`: it matches all that the
/// original matches. Empty groups keep it as long as the original, because length decides precedence.
pub(super) fn relaxed(text: &str, ast: &Ast, max_min: u32) -> String {
    let Ok(repetitions) = ast::visit(ast, RepetitionCollector(Vec::new()));
    let mut relaxed = text.to_owned();
    for repetition in repetitions.iter().rev() {
        let lazy = if repetition.is_greedy { "" } else { "?" };
        let operator = format!("{{{},}}{lazy}", repetition.min.min(max_min));
        relaxed.replace_range(repetition.operator.clone(), &operator);
    }
    if let Some(first) = repetitions.iter().map(|repetition| repetition.start).min() {
        relaxed.insert_str(first, &"()".repeat(text.len().saturating_sub(relaxed.len()).div_ceil(2)));
    }
    relaxed
}

/// A counted repetition, by byte offsets in its expression.
struct Repetition {
    /// Where its operand begins.
    start: usize,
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
