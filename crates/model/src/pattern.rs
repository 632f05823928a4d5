//! Regular expressions, limited to the syntax that both Envoy and the native proxy support.
//!
//! Any route's author can write an expression, so its memory must be bounded. Each compiled expression has a size limit.
//! Two things also count against budgets that expressions share: the memory that counted repetitions add, and the cache
//! of DFA states. Each expression has a small *free* allowance of both, and only the excess counts.

mod automaton;
mod cache;
mod repetition;
mod substitution;

use std::sync::Arc;

use regex_syntax::ast::{self, Ast};
use regex_syntax::hir::Hir;
use regex_syntax::hir::translate::TranslatorBuilder;

use crate::interner::{Interner, InternerEntry};
use automaton::Automaton;
pub(crate) use repetition::unicode_bytes;
pub use substitution::Substitution;

/// A regular expression that matches a whole text, in time linear in the text.
///
/// The syntax is the common subset of RE2, which Envoy uses, and Rust's regex. It has no look-around, no
/// back-references, no Unicode properties and no class operations. `\d`, `\w`, `\s` and `\b` know only ASCII.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern(Arc<InternerEntry<Automaton>>);

/// Why a regular expression is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct PatternError(Reason);

/// The cause of a `PatternError`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Reason {
    #[error("{0}")]
    Syntax(String),
    #[error("the expression compiles to more than {} bytes", Pattern::MAX_BYTES)]
    TooLarge,
}

impl PatternError {
    /// Whether the expression is well-formed, and rejected for its compiled size alone.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        self.0 == Reason::TooLarge
    }

    fn syntax(message: impl Into<String>) -> Self {
        Self(Reason::Syntax(message.into()))
    }

    /// Converts a compiler's error. `exceeded_limit` is the size limit that was exceeded, if that was the cause.
    fn from_compiler(exceeded_limit: Option<usize>, error: &dyn std::error::Error) -> Self {
        match exceeded_limit {
            Some(_) => Self(Reason::TooLarge),
            None => Self::syntax(error.to_string()),
        }
    }
}

impl Pattern {
    /// The size limit of one pattern's automaton, in bytes. Both engines reject larger patterns.
    pub const MAX_BYTES: usize = 256 * 1024;

    /// The [`repetition_bytes`](Self::repetition_bytes) that any pattern may have without counting against a budget. Such
    /// a pattern takes about as much memory as one without repetitions. The amount is enough to match two UUIDs.
    pub const FREE_REPETITION_BYTES: usize = 6 * 1024;

    /// The bytes of cached DFA states that any pattern may keep on each thread between matches.
    pub const FREE_CACHE_BYTES: usize = 16 * 1024;

    /// The bytes of cached DFA states that all patterns of a process may keep together, beyond their free bytes.
    pub const CACHE_BUDGET_BYTES: usize = 128 << 20;

    /// Compiles an expression, or shares the automaton of an equal one that is in use.
    ///
    /// # Errors
    /// When the expression does not parse, is not in the common subset, or compiles to more than the size limit.
    pub fn new(text: &str) -> Result<Pattern, PatternError> {
        static IN_USE: Interner<Automaton> = Interner::new();
        IN_USE.get_or_compile(text, |text| Automaton::new(translate(text)?)).map(Pattern)
    }

    /// The bytes that counted repetitions (`x{1000}`) add to an expression when it is compiled, estimated from its text
    /// alone; 0 if it does not parse. Only repetitions matter, because all other syntax compiles to a size that is
    /// proportional to the text.
    #[must_use]
    pub fn repetition_bytes(text: &str) -> usize {
        repetition::added_bytes(text)
    }

    /// A cheap pattern that matches everything that the expression matches, and possibly more. Its repetitions are
    /// relaxed to fit within [`Self::FREE_REPETITION_BYTES`].
    ///
    /// It stands in for an expression that is too expensive to compile. The rule can then still catch its requests and
    /// respond with 500, so that they do not fall through to another rule. Longer expressions take precedence in route
    /// matching, so the pattern's text is at least as long as the expression's.
    ///
    /// # Errors
    /// As [`Pattern::new`], except for the size of repetitions.
    pub fn superset(text: &str) -> Result<Pattern, PatternError> {
        /// The first attempt lowers minimum counts only to this number, as from `x{1000}` to `x{32,}`. The superset
        /// then does not catch short texts, which belong to other rules. If that is still too large, the counts are
        /// lowered to 1.
        const HIGHEST_MIN_COUNT: u32 = 32;

        let ast = parse(text)?;
        let relaxed = repetition::relaxed(text, &ast, HIGHEST_MIN_COUNT);
        if Self::repetition_bytes(&relaxed) <= Self::FREE_REPETITION_BYTES {
            Self::new(&relaxed)
        } else {
            Self::new(&repetition::relaxed(text, &ast, 1))
        }
    }

    /// Checks an expression that we only pass on to an engine. This avoids compiling it in full, so the cost is
    /// proportional to its text.
    ///
    /// # Errors
    /// As [`Pattern::new`], with the size estimated.
    pub fn validate(text: &str) -> Result<(), PatternError> {
        // The superset is cheap to compile, and has the same errors as the expression, except for its size.
        Self::superset(text)?;

        // `repetition_bytes` gives twice the memory that is used, to allow for the spare capacity of vectors. `MAX_BYTES`
        // counts only what is used, so it is doubled to compare the two.
        if Self::repetition_bytes(text) > 2 * Self::MAX_BYTES {
            return Err(PatternError(Reason::TooLarge));
        }
        Ok(())
    }

    /// The expression as written.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0.text
    }

    /// Whether the whole text matches. False once a [`CpuLimit`](crate::CpuLimit) is exceeded.
    #[must_use]
    pub fn matches(&self, text: &[u8]) -> bool {
        self.0.compiled.matches(text)
    }
}

/// Parses an expression of the common subset, and translates it to one that matches bytes instead of Unicode.
fn translate(text: &str) -> Result<Hir, PatternError> {
    let ast = parse(text)?;
    let mut translator = TranslatorBuilder::new().unicode(false).utf8(false).build();
    translator.translate(text, &ast).map_err(|error| PatternError::syntax(error.kind().to_string()))
}

/// Parses an expression of the common subset.
fn parse(text: &str) -> Result<Ast, PatternError> {
    let ast = ast::parse::Parser::new().parse(text).map_err(|error| parse_error(&error))?;
    reject_rust_only(&ast)?;
    Ok(ast)
}

/// Converts a parser's error to a one-line message, because status conditions and diagnostics quote it. The parser's
/// own message spans several lines.
fn parse_error(error: &ast::Error) -> PatternError {
    PatternError::syntax(format!("{} at character {}", error.kind(), error.span().start.column))
}

/// Rejects syntax outside the common subset, such as class operations (`[a&&b]`), nested classes and the `x` flag.
fn reject_rust_only(ast: &Ast) -> Result<(), PatternError> {
    ast::visit(ast, CommonSubsetCheck).map_err(PatternError::syntax)
}

/// Visits an expression, and fails with a message at the first syntax outside the common subset.
struct CommonSubsetCheck;

impl ast::Visitor for CommonSubsetCheck {
    type Output = ();
    type Err = &'static str;

    fn finish(self) -> Result<(), Self::Err> {
        Ok(())
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Self::Err> {
        match node {
            Ast::ClassUnicode(_) => Err("Unicode classes (\\p{…}) are not in the common subset"),
            Ast::Flags(flags) => check_flags(&flags.flags),
            Ast::Group(group) => group.flags().map_or(Ok(()), check_flags),
            Ast::Assertion(assertion) => check_assertion(&assertion.kind),
            _ => Ok(()),
        }
    }

    fn visit_class_set_item_pre(&mut self, item: &ast::ClassSetItem) -> Result<(), Self::Err> {
        match item {
            ast::ClassSetItem::Bracketed(_) => Err("nested classes are not in the common subset"),
            ast::ClassSetItem::Unicode(_) => Err("Unicode classes (\\p{…}) are not in the common subset"),
            _ => Ok(()),
        }
    }

    fn visit_class_set_binary_op_pre(&mut self, _: &ast::ClassSetBinaryOp) -> Result<(), Self::Err> {
        Err("class operations (&&, --, ~~) are not in the common subset")
    }
}

/// Rejects the flags that RE2 lacks.
fn check_flags(flags: &ast::Flags) -> Result<(), &'static str> {
    use regex_syntax::ast::{Flag, FlagsItemKind};
    let has_rust_only_flag = flags.items.iter().any(|item| {
        matches!(item.kind, FlagsItemKind::Flag(Flag::Unicode | Flag::IgnoreWhitespace | Flag::CRLF))
    });
    if has_rust_only_flag { Err("the flags u, x and R are not in the common subset") } else { Ok(()) }
}

/// Rejects the assertions that RE2 lacks.
fn check_assertion(kind: &ast::AssertionKind) -> Result<(), &'static str> {
    use regex_syntax::ast::AssertionKind::{
        EndLine, EndText, NotWordBoundary, StartLine, StartText, WordBoundary,
    };
    match kind {
        StartLine | EndLine | StartText | EndText | WordBoundary | NotWordBoundary => Ok(()),
        _ => Err("half word boundaries (\\<, \\b{…}) are not in the common subset"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// HTTPPathMatch RegularExpression matches the whole path (our decision where the API is silent).
    #[test]
    fn both_ends_are_anchored() {
        let pattern = Pattern::new("/admin|/user/[0-9]+").unwrap();
        assert!(pattern.matches(b"/admin"));
        assert!(pattern.matches(b"/user/12"));
        assert!(!pattern.matches(b"/foo/admin"));
        assert!(!pattern.matches(b"/admin/bar"));
        assert!(!pattern.matches(b"/user/12/"));
    }

    #[test]
    fn syntax_outside_the_common_subset_is_rejected() {
        for text in [r"\p{L}", "[a&&b]", "[a[b]]", "(?x)a b", "(?u)a", r"\<a", "(?=a)", r"(a)\1", "a)(b"] {
            assert!(Pattern::new(text).is_err(), "{text} was accepted");
        }
    }

    #[test]
    fn classes_are_ascii() {
        let pattern = Pattern::new(r"\d+").unwrap();
        assert!(pattern.matches(b"42"));
        assert!(!pattern.matches("٤٢".as_bytes()));
    }

    #[test]
    fn a_pattern_over_the_size_limit_is_rejected() {
        let text = "(?:a{1000}){1000}";
        assert!(Pattern::new(text).unwrap_err().is_too_large());
        assert!(Pattern::validate(text).unwrap_err().is_too_large());
        assert!(!Pattern::validate("a{1000}(").unwrap_err().is_too_large());
        assert_eq!(Pattern::validate("a{1000}"), Ok(()));
    }

    #[test]
    fn the_estimate_covers_what_repetitions_add_with_the_slack_of_allocation() {
        let memory = |text: &str| Pattern::new(text).unwrap().0.compiled.memory_usage();
        for operand in
            ["a", "abc", ".", "[a-z0-9-]", "(a|bc|[de]f)", "(?i:word)", r"(\w+/)", "[acegikmoqsuwy]"]
        {
            for count in ["{200}", "{1,200}", "{200,}"] {
                let text = format!("{operand}{count}");
                let (added, estimate) = (memory(&text) - memory(operand), Pattern::repetition_bytes(&text));
                assert!(
                    added * 3 / 2 <= estimate && estimate <= 5 * added,
                    "{text}: {added}, not {estimate}"
                );
            }
        }
    }

    #[test]
    fn ordinary_expressions_are_within_the_free_size() {
        let uuid = "[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}";
        assert!(Pattern::repetition_bytes(&format!("/a/{uuid}/b/{uuid}")) <= Pattern::FREE_REPETITION_BYTES);
        assert_eq!(["/v[0-9]+/.*", r"/\{a\}", "a{1000}("].map(Pattern::repetition_bytes), [0, 0, 0]);
    }

    #[test]
    fn a_superset_is_cheap_no_shorter_and_matches_what_the_expression_matches() {
        let cases = [
            ("/[a-z]{1,2000}", "/()()[a-z]{1,}", "/abc".to_owned()),
            ("/x{5000}", "/()x{32,}", format!("/{}", "x".repeat(5000))),
            (
                "^/é(a{100}b){100}$",
                "^/é()(a{1,}b){1,}$",
                format!("/é{}", format!("{}b", "a".repeat(100)).repeat(100)),
            ),
            ("a{300}??b", "a{32,}??b", "b".to_owned()),
            ("a{3000}*b", "()a{32,}*b", "b".to_owned()),
        ];
        for (text, expected, matching) in cases {
            let superset = Pattern::superset(text).unwrap();
            assert_eq!(superset.as_str(), expected);
            assert!(expected.len() >= text.len() && superset.matches(matching.as_bytes()), "{text}");
            assert!(Pattern::repetition_bytes(expected) <= Pattern::FREE_REPETITION_BYTES, "{text}");
        }
    }
}
