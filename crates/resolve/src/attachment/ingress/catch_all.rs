//! Path expressions that name no path of their own, such as `/(.*)`.
//!
//! nginx prefers the longest text, so such an expression would take a whole host from other namespaces.

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, ClassBytesRange, Hir, HirKind, Literal};

/// Whether an expression can match with nothing but slashes, wildcards and character classes. An expression that cannot
/// be parsed counts as one that can.
pub(super) fn is_catch_all(expression: &str) -> bool {
    let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(expression);
    !parsed.is_ok_and(|hir| requires_text(&hir))
}

/// Whether every match of an expression has literal text other than slashes. The parser limits the depth of the
/// recursion.
fn requires_text(hir: &Hir) -> bool {
    match hir.kind() {
        HirKind::Literal(Literal(bytes)) => bytes.iter().any(|byte| *byte != b'/'),
        // After `(?i)`, a letter is a class of two.
        HirKind::Class(Class::Bytes(class)) => class.iter().map(ClassBytesRange::len).sum::<usize>() <= 2,
        HirKind::Concat(parts) => parts.iter().any(requires_text),
        HirKind::Alternation(parts) => parts.iter().all(requires_text),
        HirKind::Repetition(repetition) => repetition.min > 0 && requires_text(&repetition.sub),
        HirKind::Capture(capture) => requires_text(&capture.sub),
        HirKind::Class(Class::Unicode(_)) | HirKind::Look(_) | HirKind::Empty => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expression_is_a_catch_all_unless_every_match_has_literal_text() {
        let catch_all = ["/.*", "/?(.*)", "/[a-z].*", "/[^/]+/.*", r"/\w+", "/(api)?(.*)", "/api|/"];
        let named = ["/api(/|$)(.*)", "/(api|v1)/.*", r"/.*\.php", "/[^/]+/edit", "/(?i)api"];
        assert_eq!(catch_all.map(is_catch_all), [true; 7]);
        assert_eq!(named.map(is_catch_all), [false; 5]);
    }
}
