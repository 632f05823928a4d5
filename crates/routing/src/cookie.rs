//! Reads a cookie from a request's headers.

/// The value of the first cookie with this name in a request's Cookie headers, without enclosing quotes.
///
/// Source: RFC 6265 §4.2.1. As in Envoy, a part without `=` is skipped, and whitespace is ignored before a name but
/// nowhere else.
pub fn cookie<'h>(headers: impl IntoIterator<Item = &'h [u8]>, name: &str) -> Option<&'h [u8]> {
    let mut pairs = headers.into_iter().flat_map(|header| header.split(|byte| *byte == b';'));
    let value =
        pairs.find_map(|pair| pair.trim_ascii_start().strip_prefix(name.as_bytes())?.strip_prefix(b"="))?;
    Some(match value {
        [b'"', quoted @ .., b'"'] => quoted,
        _ => value,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_cookie_with_exactly_the_name_counts() {
        for (headers, expected) in [
            (&["a=1"][..], Some("1")),
            (&["b=2; a=1; a=3"], Some("1")),
            (&["b=2", "c=3;a=x=y"], Some("x=y")),
            (&["a=\"1\""], Some("1")),
            (&["a=\""], Some("\"")),
            (&["a="], Some("")),
            (&["a; A=1; aa=1; b=a=1"], None),
            (&[], None),
        ] {
            let value = cookie(headers.iter().map(|header| header.as_bytes()), "a");
            assert_eq!(value, expected.map(str::as_bytes), "{headers:?}");
        }
    }
}
