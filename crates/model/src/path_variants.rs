//! The alternative ways in which a backend may interpret a path, to prevent path normalization bypasses.
//!
//! `//admin` does not match a rule for `/admin` that requires authorization, but a backend may merge the slashes and
//! serve `/admin` all the same. So route matching also looks up each *variant* of the path, and responds with 400 if
//! one of them matches a rule with a protection that the request's own rule lacks.
//!
//! Envoy computes the same in `crates/xds/src/ambiguous_paths/check.lua`; the differential test compares the two.

use crate::path::{push_escape, without_dot_segments};

/// The maximum number of variants of one path, which bounds the work per request. For scale: a path with an
/// embedded, escaped URL and a `;parameter` has 11.
pub const MAX_PATH_VARIANTS: usize = 16;

/// The limits of [`many_path_variants`]: their number, and their bytes together.
const MAX_MANY_VARIANTS: usize = 256;
const MAX_MANY_VARIANTS_BYTES: usize = 256 << 10;

/// A path has more than [`MAX_PATH_VARIANTS`] variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a backend may read the path in more than {MAX_PATH_VARIANTS} other ways")]
pub struct TooManyVariants;

/// The normalizations that backends apply to paths. Each returns `None` if it changes nothing.
const NORMALIZATIONS: [fn(&str) -> Option<String>; 7] = [
    |path| decoded(path, "%2F", "/"),
    |path| decoded(path, "%5C", "/"),
    |path| decoded(path, "%3B", ";"),
    without_parameters,
    with_merged_slashes,
    without_dot_segments,
    in_rule_spelling,
];

/// Reserved characters that a rule's path may contain unescaped. A backend decodes their escapes.
const PLAIN_IN_RULES: &[u8] = b"!$&'()*+,:=@";

/// Characters that clients may send unescaped, but that a rule's path can only contain as escapes.
const ESCAPED_IN_RULES: &[u8] = b"\"<>[]^`{|}";

/// Every other path that results from a [canonical](crate::canonical_path) one by decoding `%2F`, `%5C` (as a slash) and
/// `%3B`, dropping `;parameters`, merging slashes, resolving dot segments, and spelling other punctuation as rules do
/// (`%40` as `@`, `|` as `%7C`). Backends differ in which of these steps they apply and in their order, so all combinations
/// count. An ordinary path has none, and costs no allocation.
///
/// # Errors
/// When there are more than [`MAX_PATH_VARIANTS`].
pub fn path_variants(path: &str) -> Result<Vec<String>, TooManyVariants> {
    variants_up_to(path, || MAX_PATH_VARIANTS)
}

/// Like [`path_variants`], for an engine that needs no filter for each. An image proxy's URL can have dozens.
///
/// # Errors
/// When there are more than 256. A path beyond 1 KiB may have fewer, down to [`MAX_PATH_VARIANTS`] at 16 KiB.
pub fn many_path_variants(path: &str) -> Result<Vec<String>, TooManyVariants> {
    variants_up_to(path, || {
        (MAX_MANY_VARIANTS_BYTES / path.len().max(1)).clamp(MAX_PATH_VARIANTS, MAX_MANY_VARIANTS)
    })
}

fn variants_up_to(path: &str, limit: impl Fn() -> usize) -> Result<Vec<String>, TooManyVariants> {
    let mut variants: Vec<String> = Vec::new();
    if is_ordinary(path.as_bytes()) {
        return Ok(variants);
    }
    // Breadth-first search: the first `expanded` variants have had every normalization applied to them.
    let (mut results, mut expanded) = (NORMALIZATIONS.map(|step| step(path)), 0);
    loop {
        for result in results.into_iter().flatten() {
            if !variants.contains(&result) {
                variants.push(result);
            }
        }
        if variants.len() > limit() {
            return Err(TooManyVariants);
        }
        let Some(next) = variants.get(expanded) else { return Ok(variants) };
        (results, expanded) = (NORMALIZATIONS.map(|step| step(next)), expanded + 1);
    }
}

/// Whether none of `NORMALIZATIONS` can change the path. A fold without early exit compiles to vector instructions.
fn is_ordinary(path: &[u8]) -> bool {
    let pairs = path.iter().zip(path.iter().skip(1));
    !pairs.fold(false, |found, (one, two)| {
        let is_escaped_in_rules = ESCAPED_IN_RULES.iter().fold(false, |is, byte| is | (byte == two));
        found | (*two == b'%') | (*two == b';') | ((*one == b'/') & (*two == b'/')) | is_escaped_in_rules
    })
}

fn decoded(path: &str, escape: &str, character: &str) -> Option<String> {
    path.contains(escape).then(|| path.replace(escape, character))
}

/// Escapes and unescapes punctuation the way that a rule's path has it. A backend that decodes the path cannot tell
/// `%40` from `@`, whereas route matching can.
fn in_rule_spelling(path: &str) -> Option<String> {
    let mut spelled = String::with_capacity(path.len());
    let mut rest = path;
    while let Some(character) = rest.chars().next() {
        let escaped = rest.strip_prefix('%').and_then(|digits| u8::from_str_radix(digits.get(..2)?, 16).ok());
        let mut length = character.len_utf8();
        match (escaped, u8::try_from(character)) {
            (Some(byte), _) if PLAIN_IN_RULES.contains(&byte) => {
                spelled.push(char::from(byte));
                length = 3;
            }
            (_, Ok(byte)) if ESCAPED_IN_RULES.contains(&byte) => push_escape(&mut spelled, byte),
            _ => spelled.push(character),
        }
        rest = rest.get(length..)?;
    }
    (spelled != path).then_some(spelled)
}

fn without_parameters(path: &str) -> Option<String> {
    let segments = path.split('/').map(|segment| segment.split_once(';').map_or(segment, |(name, _)| name));
    path.contains(';').then(|| segments.collect::<Vec<_>>().join("/"))
}

pub(crate) fn with_merged_slashes(path: &str) -> Option<String> {
    path.contains("//").then(|| {
        let mut previous = None;
        path.chars().filter(|c| previous.replace(*c) != Some('/') || *c != '/').collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::canonical_path;

    fn variants(path: &str) -> Result<Vec<String>, TooManyVariants> {
        path_variants(&canonical_path(path).unwrap())
    }

    #[test]
    fn variants_are_the_results_of_any_steps_in_any_order() {
        let cases: [(&str, &[&str]); 19] = [
            ("/", &[]),
            ("*", &[]),
            ("/a/b.c/", &[]),
            ("/a%20b/%252F", &[]),
            ("/@a/b:c%7C%2540", &[]),
            ("/%40a/b%3ac", &["/@a/b:c"]),
            ("/a|b/{c}", &["/a%7Cb/%7Bc%7D"]),
            ("//%40a", &["/%40a", "//@a", "/@a"]),
            ("///admin", &["/admin"]),
            ("/admin%2Fx", &["/admin/x"]),
            ("/admin;x=1;y/z;", &["/admin/z"]),
            ("/admin%3bx", &["/admin;x", "/admin"]),
            ("/x%2f%2e%2e%2Fadmin", &["/x/../admin", "/admin"]),
            ("/x/..;/admin", &["/x/../admin", "/admin"]),
            ("/%5cadmin", &["//admin", "/admin"]),
            ("/\\admin", &["//admin", "/admin"]),
            ("/;/admin", &["//admin", "/admin"]),
            // Whether the parameter ends at the escaped slash depends on the order.
            ("/a;p%2Fb", &["/a;p/b", "/a", "/a/b"]),
            // Which segment `..` removes depends on the order too.
            ("/a//..;/b", &["/a//../b", "/a/..;/b", "/a/../b", "/a/b", "/b"]),
        ];
        for (path, expected) in cases {
            assert_eq!(variants(path).unwrap(), expected, "{path}");
        }
    }

    #[test]
    fn the_number_of_variants_is_bounded() {
        assert_eq!(variants("/fetch/https%3A%2F%2Fa.test%2Fb;session=1").unwrap().len(), 11);
        assert_eq!(variants("/a;b/c//d%2Fe%5Cf").unwrap().len(), 15);
        assert_eq!(variants("/a;b/c//d%2Fe%5Cf/g%3Bh"), Err(TooManyVariants));
    }
}
