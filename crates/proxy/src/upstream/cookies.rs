//! Reads request cookies, for consistent hashing and session persistence.

use portcullis_http1::Fields;

/// The values of the cookies with this name, in order and without their quotes (RFC 6265 §4.2.1).
pub(crate) fn cookie_values<'f>(headers: &'f Fields, name: &'f str) -> impl Iterator<Item = &'f [u8]> {
    let pairs = headers.get_all(b"cookie").flat_map(|list| list.split(|byte| *byte == b';'));
    pairs.filter_map(move |pair| {
        let value = pair.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"=")?;
        let unquoted = value.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\""));
        Some(unquoted.unwrap_or(value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_name_matches_in_any_cookie_header() {
        let mut headers = Fields::new();
        headers.push(b"Cookie", b"ids=1; id=2;xid=3; ID=4; id");
        headers.push(b"cookie", b"id=\"5=6\"; id=\"");
        assert_eq!(cookie_values(&headers, "id").collect::<Vec<_>>(), [&b"2"[..], b"5=6", b"\""]);
    }
}
