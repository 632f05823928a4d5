//! The canonical form of a path. One path can be spelled in many ways, such as `/admin`, `/%61dmin` and `/x/../admin`.
//! Matching, authorization and forwarding all use the canonical form, so that another spelling cannot bypass a rule.

use std::borrow::Cow;
use std::sync::Arc;

use serde::Serialize;

/// Why a path has no canonical form. The response is 400.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// The path does not begin with a slash.
    #[error("the path does not begin with a slash")]
    NotAbsolute,
    /// A percent sign is not followed by two hexadecimal digits.
    #[error("the path contains a malformed percent-escape")]
    MalformedEscape,
    /// The path has a control character, a space or a `#`, which no request's path may have (RFC 9112 §3.2).
    #[error("the path contains a byte that is not allowed")]
    Byte,
}

/// The canonical form of a path, which must not include the query. A path without escapes that is already canonical is
/// borrowed, and detected without decoding.
///
/// - Escapes of unreserved characters are decoded once.
/// - Other escapes are kept, with upper-case digits (RFC 3986 §6.2.2). So `%2F` never becomes a separator.
/// - Non-ASCII bytes are escaped. So is the backslash, which is invalid in a URI and which some backends treat as a
///   slash.
/// - Then dot segments are resolved (RFC 3986 §5.2.4).
/// - Repeated slashes are kept, because backends may distinguish them.
/// - An empty path is `/`, and the `*` of `OPTIONS *` is unchanged.
///
/// # Errors
/// When the path is not absolute, or contains a malformed escape or a forbidden byte.
pub fn canonical_path(path: &str) -> Result<Cow<'_, str>, PathError> {
    match path {
        "" => return Ok(Cow::Borrowed("/")),
        "*" => return Ok(Cow::Borrowed("*")),
        _ if !path.starts_with('/') => return Err(PathError::NotAbsolute),
        _ => {}
    }

    if has_only_plain_bytes(path.as_bytes()) {
        return Ok(without_dot_segments(path).map_or(Cow::Borrowed(path), Cow::Owned));
    }

    let decoded = normalise_escapes(path.as_bytes())?;
    Ok(Cow::Owned(without_dot_segments(&decoded).unwrap_or(decoded)))
}

/// Whether the path has only visible ASCII characters that need neither escaping nor decoding.
fn has_only_plain_bytes(path: &[u8]) -> bool {
    // This runs for every request. Unlike `any`, a fold with `|` has no branch, and so compiles to vector instructions.
    let has_special_byte = path.iter().fold(false, |found, &byte| found | is_special(byte));
    !has_special_byte
}

/// Whether a byte has to be decoded, escaped or rejected.
fn is_special(byte: u8) -> bool {
    // One comparison tests both ends of the range from `!` to `~`: a byte below `!` wraps around to a large value.
    let is_outside_visible_ascii = byte.wrapping_sub(b'!') > b'~' - b'!';
    is_outside_visible_ascii | (byte == b'%') | (byte == b'#') | (byte == b'\\')
}

/// Decodes needless escapes, writes the others in upper case, and escapes the bytes that need it.
fn normalise_escapes(path: &[u8]) -> Result<String, PathError> {
    let mut out = String::with_capacity(path.len());
    let mut bytes = path.iter().copied();
    while let Some(byte) = bytes.next() {
        match byte {
            b'%' => {
                let value = read_hex_byte(&mut bytes).ok_or(PathError::MalformedEscape)?;
                if is_unreserved(value) { out.push(value as char) } else { push_escape(&mut out, value) }
            }
            b'#' | 0..=b' ' | 0x7f => return Err(PathError::Byte),
            0x80.. | b'\\' => push_escape(&mut out, byte),
            _ => out.push(byte as char),
        }
    }
    Ok(out)
}

/// Reads the two hexadecimal digits of an escape. `None` if they are missing or invalid.
fn read_hex_byte(bytes: &mut impl Iterator<Item = u8>) -> Option<u8> {
    let high = char::from(bytes.next()?).to_digit(16)?;
    let low = char::from(bytes.next()?).to_digit(16)?;
    u8::try_from(high * 16 + low).ok()
}

/// Whether a byte means the same with and without escaping (RFC 3986 §2.3).
fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)
}

/// Appends a byte as a percent-escape with upper-case digits, such as `%5C`.
pub(crate) fn push_escape(out: &mut String, byte: u8) {
    let digit = |value: u8| char::from_digit(u32::from(value), 16).unwrap_or('0').to_ascii_uppercase();
    out.extend(['%', digit(byte >> 4), digit(byte & 15)]);
}

/// The path with its dot segments (`.` and `..`) resolved. `None` if it has none.
pub(crate) fn without_dot_segments(path: &str) -> Option<String> {
    // A quick check first, because most paths have no `/.`. Unlike a search, a fold with `|` and `&` has no branch, and
    // so compiles to vector instructions.
    let bytes = path.as_bytes();
    let pairs = bytes.iter().zip(bytes.iter().skip(1));
    let has_slash_dot =
        pairs.fold(false, |found, (&first, &second)| found | ((first == b'/') & (second == b'.')));
    if !has_slash_dot {
        return None;
    }

    // The path starts with a slash, so the first piece is empty.
    let segments = || path.split('/').skip(1);
    if !segments().any(is_dot_segment) {
        return None; // such as /.well-known
    }

    let mut out = String::with_capacity(path.len());
    for segment in segments() {
        match segment {
            "." => {}
            ".." => {
                let last_segment_start = out.rfind('/').unwrap_or(0);
                out.truncate(last_segment_start);
            }
            _ => {
                out.push('/');
                out.push_str(segment);
            }
        }
    }

    if path.rsplit('/').next().is_some_and(is_dot_segment) {
        out.push('/'); // a final dot segment names a folder
    }
    Some(out)
}

fn is_dot_segment(segment: &str) -> bool {
    matches!(segment, "." | "..")
}

/// A filter's replacement for a path or a path prefix, in canonical form.
///
/// Source: HTTPPathModifier, for which the API accepts any text. Text that would end the path in a request line or
/// a header (a query, a fragment, a space, a newline) is rejected here.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct ReplacementPath(Arc<str>);

impl ReplacementPath {
    /// Parses a replacement, adding a leading slash if it is missing. `None` if it is invalid.
    #[must_use]
    pub fn new(text: &str) -> Option<ReplacementPath> {
        // `canonical_path` rejects the other characters, but does not look for a query.
        if text.contains('?') {
            return None;
        }
        let absolute =
            if text.starts_with('/') { Cow::Borrowed(text) } else { Cow::Owned(format!("/{text}")) };
        let path = canonical_path(&absolute).ok()?;
        Some(ReplacementPath(path.into()))
    }

    /// The path's text, which begins with a slash.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn canonical(path: &str) -> Result<String, PathError> {
        canonical_path(path).map(Cow::into_owned)
    }

    /// RFC 3986 §5.2.4. `..` at the root stays at the root.
    #[test]
    fn dot_segments_are_resolved() {
        for (given, expected) in [
            ("/a/b/../c", "/a/c"),
            ("/a/./b", "/a/b"),
            ("/a/b/..", "/a/"),
            ("/a/.", "/a/"),
            ("/..", "/"),
            ("/../../a", "/a"),
            ("/pub/../adm", "/adm"),
            ("/pub/%2e%2E/adm", "/adm"),
            ("/pub/.%2e", "/"),
            ("/a//../b", "/a/b"),
            ("/a/..//b", "//b"),
            ("/./", "/"),
            ("/.", "/"),
            ("/a/./b/./c", "/a/b/c"),
        ] {
            assert_eq!(canonical(given).as_deref(), Ok(expected), "{given}");
        }
    }

    #[test]
    fn segments_that_only_contain_dots_are_kept() {
        for path in
            ["/.well-known/x", "/!~user", "/...", "/a/..b/c..", "/..;/adm", "//adm", "/a//b/", "/a.b", "/"]
        {
            assert!(matches!(canonical_path(path), Ok(Cow::Borrowed(same)) if same == path), "{path}");
        }
    }

    /// RFC 3986 §6.2.2: unreserved characters are decoded once, and other escapes are kept.
    #[test]
    fn only_unreserved_escapes_are_decoded() {
        for (given, expected) in [
            ("/%61%2D%7e", "/a-~"),
            ("/pub%2f..%2fadm", "/pub%2F..%2Fadm"),
            ("/%252e%252e/x", "/%252e%252e/x"),
            ("/%3f%23", "/%3F%23"),
            ("/%00", "/%00"),
            ("/ä", "/%C3%A4"),
            ("/%c3%a4", "/%C3%A4"),
            ("/%0f%f0", "/%0F%F0"),
            ("/pub\\..\\adm", "/pub%5C..%5Cadm"),
            ("/a|b", "/a|b"),
        ] {
            assert_eq!(canonical(given).as_deref(), Ok(expected), "{given}");
        }
    }

    #[test]
    fn invalid_paths_are_rejected() {
        for path in ["/%zz", "/%", "/%4", "/a%", "/%+1", "/%%41"] {
            assert_eq!(canonical(path), Err(PathError::MalformedEscape), "{path}");
        }
        for path in ["/a b", "/a#b", "/a\tb", "/a\u{7f}", "/\0"] {
            assert_eq!(canonical(path), Err(PathError::Byte), "{path}");
        }
        assert_eq!(canonical("a"), Err(PathError::NotAbsolute));
        assert_eq!(canonical("**"), Err(PathError::NotAbsolute));
    }

    /// No filter value can split a request or the Location header.
    #[test]
    fn a_replacement_cannot_end_the_path() {
        for text in [
            "/a HTTP/1.1\r\nHost: b\r\n\r\nGET /c",
            "/a\r\nSet-Cookie: b",
            "/a\n",
            "/a b",
            "/a\tb",
            "/a\0",
            "/a?b",
            "/a#b",
            "/%zz",
            "?",
        ] {
            assert_eq!(ReplacementPath::new(text), None, "{text:?}");
        }
        for (text, path) in
            [("", "/"), ("/", "/"), ("a", "/a"), ("/a/../b/", "/b/"), ("/%61/ä", "/a/%C3%A4"), ("//a", "//a")]
        {
            assert_eq!(
                ReplacementPath::new(text).as_ref().map(ReplacementPath::as_str),
                Some(path),
                "{text:?}"
            );
        }
    }

    #[test]
    fn an_empty_path_is_the_root_and_an_asterisk_is_unchanged() {
        assert_eq!(canonical("").as_deref(), Ok("/"));
        assert_eq!(canonical("*").as_deref(), Ok("*"));
    }
}
