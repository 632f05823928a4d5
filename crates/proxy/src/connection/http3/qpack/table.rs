//! The static table (RFC 9204 Appendix A), and field encoding with it.

use std::sync::LazyLock;

use hashbrown::HashMap;

use portcullis_http2::hpack;

/// Names and values by index.
const TABLE: [(&str, &str); 99] = [
    (":authority", ""),
    (":path", "/"),
    ("age", "0"),
    ("content-disposition", ""),
    ("content-length", "0"),
    ("cookie", ""),
    ("date", ""),
    ("etag", ""),
    ("if-modified-since", ""),
    ("if-none-match", ""),
    ("last-modified", ""),
    ("link", ""),
    ("location", ""),
    ("referer", ""),
    ("set-cookie", ""),
    (":method", "CONNECT"),
    (":method", "DELETE"),
    (":method", "GET"),
    (":method", "HEAD"),
    (":method", "OPTIONS"),
    (":method", "POST"),
    (":method", "PUT"),
    (":scheme", "http"),
    (":scheme", "https"),
    (":status", "103"),
    (":status", "200"),
    (":status", "304"),
    (":status", "404"),
    (":status", "503"),
    ("accept", "*/*"),
    ("accept", "application/dns-message"),
    ("accept-encoding", "gzip, deflate, br"),
    ("accept-ranges", "bytes"),
    ("access-control-allow-headers", "cache-control"),
    ("access-control-allow-headers", "content-type"),
    ("access-control-allow-origin", "*"),
    ("cache-control", "max-age=0"),
    ("cache-control", "max-age=2592000"),
    ("cache-control", "max-age=604800"),
    ("cache-control", "no-cache"),
    ("cache-control", "no-store"),
    ("cache-control", "public, max-age=31536000"),
    ("content-encoding", "br"),
    ("content-encoding", "gzip"),
    ("content-type", "application/dns-message"),
    ("content-type", "application/javascript"),
    ("content-type", "application/json"),
    ("content-type", "application/x-www-form-urlencoded"),
    ("content-type", "image/gif"),
    ("content-type", "image/jpeg"),
    ("content-type", "image/png"),
    ("content-type", "text/css"),
    ("content-type", "text/html; charset=utf-8"),
    ("content-type", "text/plain"),
    ("content-type", "text/plain;charset=utf-8"),
    ("range", "bytes=0-"),
    ("strict-transport-security", "max-age=31536000"),
    ("strict-transport-security", "max-age=31536000; includesubdomains"),
    ("strict-transport-security", "max-age=31536000; includesubdomains; preload"),
    ("vary", "accept-encoding"),
    ("vary", "origin"),
    ("x-content-type-options", "nosniff"),
    ("x-xss-protection", "1; mode=block"),
    (":status", "100"),
    (":status", "204"),
    (":status", "206"),
    (":status", "302"),
    (":status", "400"),
    (":status", "403"),
    (":status", "421"),
    (":status", "425"),
    (":status", "500"),
    ("accept-language", ""),
    ("access-control-allow-credentials", "FALSE"),
    ("access-control-allow-credentials", "TRUE"),
    ("access-control-allow-headers", "*"),
    ("access-control-allow-methods", "get"),
    ("access-control-allow-methods", "get, post, options"),
    ("access-control-allow-methods", "options"),
    ("access-control-expose-headers", "content-length"),
    ("access-control-request-headers", "content-type"),
    ("access-control-request-method", "get"),
    ("access-control-request-method", "post"),
    ("alt-svc", "clear"),
    ("authorization", ""),
    ("content-security-policy", "script-src 'none'; object-src 'none'; base-uri 'none'"),
    ("early-data", "1"),
    ("expect-ct", ""),
    ("forwarded", ""),
    ("if-range", ""),
    ("origin", ""),
    ("purpose", "prefetch"),
    ("server", ""),
    ("timing-allow-origin", "*"),
    ("upgrade-insecure-requests", "1"),
    ("user-agent", ""),
    ("x-forwarded-for", ""),
    ("x-frame-options", "deny"),
    ("x-frame-options", "sameorigin"),
];

/// The name and value at an index of the static table.
pub(super) fn field(index: u64) -> Option<(&'static [u8], &'static [u8])> {
    let (name, value) = TABLE.get(usize::try_from(index).ok()?)?;
    Some((name.as_bytes(), value.as_bytes()))
}

type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// For each name, the indexes of the table's entries that have this name.
static INDEXES_BY_NAME: LazyLock<Map<&'static [u8], Vec<usize>>> = LazyLock::new(|| {
    let mut names: Map<&[u8], Vec<usize>> = Map::default();
    for (index, (name, _)) in TABLE.iter().enumerate() {
        names.entry(name.as_bytes()).or_default().push(index);
    }
    names
});

/// Writes a field line (RFC 9204 §4.5.2, §4.5.4, §4.5.6), in its shortest form without Huffman coding. `name` must be
/// in lower case.
pub(in super::super) fn write_field(into: &mut Vec<u8>, name: &[u8], value: &[u8]) {
    // `write_integer` takes the flag bits of the first byte, then how many bits of that byte are left for the integer.
    let indexes = INDEXES_BY_NAME.get(name).map_or_default(Vec::as_slice);
    let has_value = |index: usize| TABLE.get(index).is_some_and(|(_, listed)| listed.as_bytes() == value);
    if let Some(index) = indexes.iter().copied().find(|index| has_value(*index)) {
        // Indexed field line: the table has both the name and the value.
        return hpack::write_integer(into, 0b1100_0000, 6, index);
    }

    if let Some(index) = indexes.first() {
        // The name is from the table.
        hpack::write_integer(into, 0b0101_0000, 4, *index);
    } else {
        // The name is a literal.
        hpack::write_integer(into, 0b0010_0000, 3, name.len());
        into.extend_from_slice(name);
    }
    hpack::write_integer(into, 0, 7, value.len());
    into.extend_from_slice(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_in_the_static_table_are_written_by_index() {
        for (name, value, expected) in [
            ("vary", "origin", &b"\xfc"[..]),
            (":status", "200", b"\xd9"),
            (":status", "418", b"\x5f\x09\x03418"),
            ("x-a", "b", b"\x23x-a\x01b"),
        ] {
            let mut written = Vec::new();
            write_field(&mut written, name.as_bytes(), value.as_bytes());
            assert_eq!(written, expected, "{name}: {value}");
        }
    }
}
