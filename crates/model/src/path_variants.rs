//! The alternative ways in which a backend may interpret a path, to prevent path normalization bypasses.
//!
//! `//admin` does not match a rule for `/admin` that requires authorization, but a backend may merge the slashes and
//! serve `/admin` all the same. A *variant* of a path is any other path that a backend may turn it into. Route matching
//! looks up each variant too. It responds with 400 if a variant matches a rule that has a protection, such as
//! authorization, that the request's own rule lacks.
//!
//! Envoy computes the same in `crates/xds/src/ambiguous_paths/check.lua`; the differential test compares the two.

use crate::path::{push_escape, without_dot_segments};

/// The most variants that `path_variants` returns for one path, which bounds the work per request. For scale: a path
/// with an embedded, escaped URL and a `;parameter` has 11. The native proxy allows more: see `many_path_variants`.
pub const MAX_PATH_VARIANTS: usize = 16;

/// The most variants that [`many_path_variants`] returns.
const MAX_MANY_VARIANTS: usize = 256;
/// The most bytes that those variants may have together, which lowers their number for a long path.
const MAX_MANY_VARIANTS_BYTES: usize = 256 << 10;

/// A path has more variants than the limit, which is at least [`MAX_PATH_VARIANTS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a backend may read the path in more than {MAX_PATH_VARIANTS} other ways")]
pub struct TooManyVariants;

/// The normalizations that backends apply to paths. Each returns `None` if it changes nothing.
const NORMALIZATIONS: [fn(&str) -> Option<String>; 7] = [
    |path| with_escape_decoded(path, "%2F", "/"),
    |path| with_escape_decoded(path, "%5C", "/"),
    |path| with_escape_decoded(path, "%3B", ";"),
    without_parameters,
    with_merged_slashes,
    without_dot_segments,
    in_rule_spelling,
];

/// Reserved characters that a rule's path may contain unescaped. A backend decodes their escapes.
const UNESCAPED_IN_RULES: &[u8] = b"!$&'()*+,:=@";

/// Characters that clients may send unescaped, but that a rule's path can only contain as escapes.
const ESCAPED_IN_RULES: &[u8] = b"\"<>[]^`{|}";

/// The variants of a [canonical](crate::canonical_path) path: every other path that a backend may interpret it as. An
/// ordinary path has none, and costs no allocation.
///
/// Backends differ in which of these steps they apply, and in their order, so all combinations count:
///
/// - decoding `%2F`, `%5C` (as a slash) and `%3B`
/// - dropping `;parameters`
/// - merging slashes
/// - resolving dot segments
/// - spelling other punctuation as rules do (`%40` as `@`, `|` as `%7C`)
///
/// # Errors
/// When there are more than [`MAX_PATH_VARIANTS`].
pub fn path_variants(path: &str) -> Result<Vec<String>, TooManyVariants> {
    variants_up_to(path, || MAX_PATH_VARIANTS)
}

/// The variants of a path like [`path_variants`], but with a higher limit, because real URLs such as those of an image
/// proxy can have dozens. The native proxy uses this. Envoy needs a separate filter for each variant that it looks up,
/// and so is held to the lower limit.
///
/// # Errors
/// When there are more than 256 variants. For a path beyond 1 KiB the limit is lower, down to [`MAX_PATH_VARIANTS`] at
/// 16 KiB.
pub fn many_path_variants(path: &str) -> Result<Vec<String>, TooManyVariants> {
    variants_up_to(path, || {
        let variants_within_bytes = MAX_MANY_VARIANTS_BYTES / path.len().max(1);
        variants_within_bytes.clamp(MAX_PATH_VARIANTS, MAX_MANY_VARIANTS)
    })
}

/// Finds the variants of a path. `limit` is a function so that an ordinary path does not pay for computing it.
fn variants_up_to(path: &str, limit: impl Fn() -> usize) -> Result<Vec<String>, TooManyVariants> {
    let mut variants: Vec<String> = Vec::new();
    if is_ordinary(path.as_bytes()) {
        return Ok(variants);
    }

    // Breadth-first search, with `variants` as the queue. The variants before index `next_to_expand` have had every
    // normalization applied to them. The others are still waiting for that.
    let mut next_to_expand = 0;
    let mut results = NORMALIZATIONS.map(|normalize| normalize(path));
    loop {
        for result in results.into_iter().flatten() {
            if !variants.contains(&result) {
                variants.push(result);
            }
        }
        if variants.len() > limit() {
            return Err(TooManyVariants);
        }

        let Some(next) = variants.get(next_to_expand) else { return Ok(variants) };
        results = NORMALIZATIONS.map(|normalize| normalize(next));
        next_to_expand += 1;
    }
}

/// Whether a quick scan shows that none of `NORMALIZATIONS` can change a canonical path.
fn is_ordinary(path: &[u8]) -> bool {
    // This runs for every request. Folds with `|` and `&` have no branch, and so compile to vector instructions.
    // Walking pairs never tests the first byte as `byte`. That is fine, because it is the leading slash.
    let pairs = path.iter().zip(path.iter().skip(1));
    let may_change = pairs.fold(false, |found, (&previous, &byte)| {
        let is_escaped_in_rules =
            ESCAPED_IN_RULES.iter().fold(false, |found, &listed| found | (listed == byte));
        let is_repeated_slash = (previous == b'/') & (byte == b'/');
        found | (byte == b'%') | (byte == b';') | is_repeated_slash | is_escaped_in_rules
    });
    !may_change
}

/// The path with each `escape` replaced by `character`. `None` if it has no such escape.
fn with_escape_decoded(path: &str, escape: &str, character: &str) -> Option<String> {
    path.contains(escape).then(|| path.replace(escape, character))
}

/// The path with its punctuation escaped and unescaped as in a rule's path. `None` if that changes nothing.
///
/// For example, `/a%40b` does not match a rule for `/a@b`. But a backend that decodes the path treats both alike.
fn in_rule_spelling(path: &str) -> Option<String> {
    let mut spelled = String::with_capacity(path.len());
    let mut rest = path;
    while let Some(character) = rest.chars().next() {
        if let Some(byte) = leading_escape(rest)
            && UNESCAPED_IN_RULES.contains(&byte)
        {
            spelled.push(char::from(byte));
            rest = rest.get("%XX".len()..)?;
            continue;
        }

        match u8::try_from(character) {
            Ok(byte) if ESCAPED_IN_RULES.contains(&byte) => push_escape(&mut spelled, byte),
            _ => spelled.push(character),
        }
        rest = rest.get(character.len_utf8()..)?;
    }
    (spelled != path).then_some(spelled)
}

/// The byte that a percent-escape at the start of the text stands for.
fn leading_escape(text: &str) -> Option<u8> {
    let digits = text.strip_prefix('%')?.get(..2)?;
    u8::from_str_radix(digits, 16).ok()
}

/// The path without the `;parameters` of its segments. `None` if it has none.
fn without_parameters(path: &str) -> Option<String> {
    if !path.contains(';') {
        return None;
    }
    let names: Vec<_> =
        path.split('/').map(|segment| segment.split_once(';').map_or(segment, |(name, _)| name)).collect();
    Some(names.join("/"))
}

/// The path with each run of slashes merged into one. `None` if it has no such run.
pub(crate) fn with_merged_slashes(path: &str) -> Option<String> {
    if !path.contains("//") {
        return None;
    }

    let mut merged = String::with_capacity(path.len());
    for character in path.chars() {
        let is_repeated_slash = character == '/' && merged.ends_with('/');
        if !is_repeated_slash {
            merged.push(character);
        }
    }
    Some(merged)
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
