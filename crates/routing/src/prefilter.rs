//! Extracts from a regular expression its *literals*: fixed text that every matching path contains. Checking for them is
//! far cheaper than evaluating the expression, and rules out most paths.

use portcullis_model::Pattern;
use regex_syntax::ParserBuilder;
use regex_syntax::hir::literal::{ExtractKind, Extractor};
use regex_syntax::hir::{Class, ClassBytes, Hir, HirKind};

/// The length in bytes of an n-gram. Four bytes are enough to tell thousands of patterns apart.
const NGRAM_LEN: usize = 4;

/// A short substring of a literal. Patterns are indexed by one of their n-grams, so that a lookup tries only those whose
/// n-gram occurs in the path. N-grams are in lower case, because the expressions of Ingresses ignore case.
pub(crate) type Ngram = [u8; NGRAM_LEN];

/// The n-grams of a text, in order.
pub(crate) fn ngrams(text: &[u8]) -> impl DoubleEndedIterator<Item = Ngram> {
    // Setting bit 0x20 of each byte turns ASCII letters to lower case. It also makes some other bytes equal. That is
    // harmless: it only makes a lookup try a few more patterns.
    const LOWER_CASE: u32 = 0x2020_2020;
    let windows = text.windows(NGRAM_LEN).filter_map(|window| Ngram::try_from(window).ok());
    windows.map(|window| (u32::from_ne_bytes(window) | LOWER_CASE).to_ne_bytes())
}

/// The literals that a path must contain for a pattern to be worth evaluating.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Prefilter {
    /// The first eight bytes of `prefix`, so that one comparison rejects most paths.
    head: u64,
    /// Selects the bytes of `head` that are in use, for a `prefix` that is shorter than eight bytes.
    mask: u64,
    /// The literal that every matching path starts with.
    prefix: Box<[u8]>,
    /// The literal that every matching path ends with.
    suffix: Box<[u8]>,
    /// A literal that every matching path contains, and that is not part of `prefix` or `suffix`.
    inner: Box<[u8]>,
    /// The longest literal if case is ignored. A pattern with `(?i)` has few exact literals, and this one still gives it
    /// n-grams to be indexed under. `may_match` does not check it.
    caseless: Box<[u8]>,
}

impl Prefilter {
    /// The literals of a pattern; empty ones where it has none.
    pub(crate) fn new(pattern: &Pattern) -> Prefilter {
        // Parse with the options that the pattern was compiled with, so that it means the same here.
        let parsed = ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern.as_str());
        let Ok(hir) = parsed else { return Prefilter::default() };

        let prefixes = Extractor::new().extract(&hir);
        let suffixes = Extractor::new().kind(ExtractKind::Suffix).extract(&hir);
        let prefix: Box<[u8]> = prefixes.longest_common_prefix().unwrap_or_default().into();
        let suffix: Box<[u8]> = suffixes.longest_common_suffix().unwrap_or_default().into();

        let mut inner = longest_inner(&hir);
        if contains(&prefix, inner) || contains(&suffix, inner) {
            inner = &[]; // otherwise it would be searched for twice
        }
        Prefilter {
            head: first_bytes(&prefix),
            mask: first_bytes(&vec![u8::MAX; prefix.len()]),
            prefix,
            suffix,
            inner: inner.into(),
            caseless: longest_caseless(&hir).into(),
        }
    }

    /// The n-grams that occur in every matching path. Those from the end of the path come first, so that they win when
    /// the index picks among equally rare ones. Paths tend to share their beginnings, so the end tells patterns apart
    /// better.
    pub(crate) fn ngrams(&self) -> impl Iterator<Item = Ngram> {
        let literals = [&self.caseless, &self.prefix, &self.inner, &self.suffix];
        literals.into_iter().flat_map(|literal| ngrams(literal)).rev()
    }

    /// Whether the pattern may match a path. `path_start` is the path's [`first_bytes`], computed once for all
    /// patterns.
    pub(crate) fn may_match(&self, path_start: u64, path: &[u8]) -> bool {
        path_start & self.mask == self.head
            && path.starts_with(&self.prefix)
            && path.ends_with(&self.suffix)
            && contains(path, &self.inner)
    }
}

/// The first eight bytes of a text, and zeros after its end.
pub(crate) fn first_bytes(text: &[u8]) -> u64 {
    let mut bytes = [0; 8];
    bytes.iter_mut().zip(text).for_each(|(to, from)| *to = *from);
    u64::from_le_bytes(bytes)
}

fn contains(text: &[u8], literal: &[u8]) -> bool {
    literal.is_empty() || memchr::memmem::find(text, literal).is_some()
}

/// The longest literal in the pattern, leaving out alternations and repetitions. A matching path need not contain the
/// literals inside those.
fn longest_inner(hir: &Hir) -> &[u8] {
    match hir.kind() {
        HirKind::Literal(literal) => &literal.0,
        HirKind::Capture(capture) => longest_inner(&capture.sub),
        HirKind::Concat(parts) => {
            parts.iter().map(longest_inner).max_by_key(|literal| literal.len()).unwrap_or_default()
        }
        _ => &[],
    }
}

/// The longest literal in the pattern, as in [`longest_inner`], but counting letters that may be in either case.
fn longest_caseless(hir: &Hir) -> Vec<u8> {
    let mut literals = vec![Vec::new()];
    push_caseless(hir, &mut literals);
    literals.into_iter().max_by_key(Vec::len).unwrap_or_default()
}

/// Collects the literals of an expression. A literal part is appended to the last of `literals`, and any other part
/// ends that literal by starting an empty one.
fn push_caseless(hir: &Hir, literals: &mut Vec<Vec<u8>>) {
    let bytes = match hir.kind() {
        HirKind::Capture(capture) => return push_caseless(&capture.sub, literals),
        HirKind::Concat(parts) => {
            for part in parts {
                push_caseless(part, literals);
            }
            return;
        }
        HirKind::Literal(literal) => Some(literal.0.to_vec()),
        HirKind::Class(Class::Bytes(class)) => sole_character(class).map(|byte| vec![byte]),
        _ => None,
    };

    match (bytes, literals.last_mut()) {
        (Some(bytes), Some(last)) => last.extend(bytes),
        _ => literals.push(Vec::new()),
    }
}

/// The only member of a class if case is ignored. After `(?i)`, a letter is a class of its two cases.
fn sole_character(class: &ClassBytes) -> Option<u8> {
    let mut members = class.iter().flat_map(|range| range.start()..=range.end());
    let first = members.next()?;
    if members.all(|other| other.eq_ignore_ascii_case(&first)) { Some(first) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn literals(pattern: &str) -> [String; 3] {
        let filter = Prefilter::new(&Pattern::new(pattern).unwrap());
        [filter.prefix, filter.suffix, filter.inner].map(|text| String::from_utf8(text.into()).unwrap())
    }

    #[test]
    fn literals_that_every_match_has_are_found() {
        assert_eq!(literals("/user/[0-9]+"), ["/user/", "", ""]);
        assert_eq!(literals(r"/.*\.jpg"), ["/", ".jpg", ""]);
        assert_eq!(literals("/a.*/middle/.*b"), ["/a", "b", "/middle/"]);
        assert_eq!(literals("/a.*(/middle/).*b"), ["/a", "b", "/middle/"]);
        assert_eq!(literals("/abc|/abd"), ["/ab", "", ""]);
        assert_eq!(literals("/foo|"), ["", "", ""]);
        assert_eq!(literals("(?i)/foo"), ["/", "", ""]);
        assert_eq!(literals("/x{0}y?"), ["/", "", ""]);
    }

    #[test]
    fn a_pattern_that_ignores_case_has_the_ngrams_of_its_paths_in_any_case() {
        let of = |pattern| Prefilter::new(&Pattern::new(pattern).unwrap()).ngrams().collect::<Vec<_>>();
        assert_eq!(of("(?i)(?:/App1(/|$)(.*)).*"), [*b"app1", *b"/app"]);
        assert_eq!(of("(?i)/v[0-9]+/(shop)s?"), [*b"shop", *b"/sho"]);
        assert_eq!(of("(?i)/(cart|shop)"), [*b"none"; 0]);
        assert_eq!(ngrams(b"/aPP1").collect::<Vec<_>>(), [*b"/app", *b"app1"]);
    }

    #[test]
    fn rejects_paths_that_lack_a_literal() {
        let may_match = |pattern: &str, path: &str| {
            let filter = Prefilter::new(&Pattern::new(pattern).unwrap());
            filter.may_match(first_bytes(path.as_bytes()), path.as_bytes())
        };
        assert!(may_match("/user/[0-9]+", "/user/x"));
        assert!(!may_match("/user/[0-9]+", "/use"));
        assert!(!may_match("/long-prefix/.*", "/long-prefiy/"));
        assert!(!may_match(r"/.*\.jpg", "/a.jpeg"));
        assert!(may_match("/.*/admin/.*", "/x/admin/y"));
        assert!(!may_match("/.*/admin/.*", "/x/admim/y"));
    }
}
