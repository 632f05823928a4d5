//! Detects *catch-all* path expressions: regular expressions that require no particular text, such as `/(.*)`.
//!
//! ingress-nginx tries the longest path expression first. On a host that several namespaces share, a long catch-all would
//! thus take every request from the other namespaces' paths. So the caller gives it only the precedence of `/`.

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, ClassBytesRange, Hir, HirKind, Literal};

/// Whether an expression can match using only its slashes, wildcards and character classes of more than two bytes. An
/// expression that cannot be parsed counts as a catch-all.
pub(super) fn is_catch_all(expression: &str) -> bool {
    let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(expression);
    !parsed.is_ok_and(|hir| requires_text(&hir))
}

/// Whether every match of an expression contains literal text other than slashes. The recursion is bounded, because the
/// parser limits how deeply an expression may nest.
fn requires_text(hir: &Hir) -> bool {
    match hir.kind() {
        HirKind::Literal(Literal(bytes)) => bytes.iter().any(|byte| *byte != b'/'),
        // After `(?i)`, the parser turns a letter into a class of its two cases. So a class of up to two bytes counts as text.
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
