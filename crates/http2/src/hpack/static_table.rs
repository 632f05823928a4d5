//! The static table (RFC 7541 Appendix A).

use std::sync::LazyLock;

use portcullis_http1::Known;

/// The names and values. The first has index 1.
pub(super) const FIELDS: [(&str, &str); 61] = [
    (":authority", ""),
    (":method", "GET"),
    (":method", "POST"),
    (":path", "/"),
    (":path", "/index.html"),
    (":scheme", "http"),
    (":scheme", "https"),
    (":status", "200"),
    (":status", "204"),
    (":status", "206"),
    (":status", "304"),
    (":status", "400"),
    (":status", "404"),
    (":status", "500"),
    ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"),
    ("accept-language", ""),
    ("accept-ranges", ""),
    ("accept", ""),
    ("access-control-allow-origin", ""),
    ("age", ""),
    ("allow", ""),
    ("authorization", ""),
    ("cache-control", ""),
    ("content-disposition", ""),
    ("content-encoding", ""),
    ("content-language", ""),
    ("content-length", ""),
    ("content-location", ""),
    ("content-range", ""),
    ("content-type", ""),
    ("cookie", ""),
    ("date", ""),
    ("etag", ""),
    ("expect", ""),
    ("expires", ""),
    ("from", ""),
    ("host", ""),
    ("if-match", ""),
    ("if-modified-since", ""),
    ("if-none-match", ""),
    ("if-range", ""),
    ("if-unmodified-since", ""),
    ("last-modified", ""),
    ("link", ""),
    ("location", ""),
    ("max-forwards", ""),
    ("proxy-authenticate", ""),
    ("proxy-authorization", ""),
    ("range", ""),
    ("referer", ""),
    ("refresh", ""),
    ("retry-after", ""),
    ("server", ""),
    ("set-cookie", ""),
    ("strict-transport-security", ""),
    ("transfer-encoding", ""),
    ("user-agent", ""),
    ("vary", ""),
    ("via", ""),
    ("www-authenticate", ""),
];

/// For each variant of `Known`, the index of its name in the static table, or 0 if the table lacks it.
static KNOWN_NAMES: LazyLock<Vec<usize>> =
    LazyLock::new(|| Known::ALL.iter().map(|known| search(known.name().as_bytes())).collect());

/// The first index of the static table with this name, ignoring case, or 0 if there is none. `known` is the name's variant
/// of `Known`, if it has one, which saves the search.
pub(super) fn name_index(name: &[u8], known: Option<Known>) -> usize {
    if let Some(known) = known
        && let Some(index) = KNOWN_NAMES.get(known as usize)
    {
        return *index;
    }
    search(name)
}

fn search(name: &[u8]) -> usize {
    let position = FIELDS.iter().position(|(entry_name, _)| entry_name.as_bytes().eq_ignore_ascii_case(name));
    position.map_or(0, |position| position + 1)
}
