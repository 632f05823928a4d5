//! Query parameter changes requested by an authorization service.

use portcullis_http1::RequestHead;
use portcullis_routing::decoded;

use crate::request_values::parameter_name;

/// Changes to a query: parameters are set first, then removed.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct QueryChanges {
    /// Names and values. Each replaces the parameters with its name, or is appended if there are none.
    pub(crate) set: Vec<(String, String)>,
    pub(crate) removed: Vec<String>,
}

impl QueryChanges {
    pub(crate) fn is_empty(&self) -> bool {
        self.set.is_empty() && self.removed.is_empty()
    }

    /// Changes a request's query. A query that is not UTF-8 is left alone. Such a request never reaches a backend, because
    /// routing rejects it.
    pub(crate) fn apply(&self, head: &mut RequestHead) {
        if self.is_empty() {
            return;
        }
        let Ok(query) = std::str::from_utf8(head.query().unwrap_or_default()) else { return };
        let changed = self.changed(query);
        head.set_query(if changed.is_empty() { None } else { Some(changed.as_bytes()) });
    }

    /// The query with these changes applied.
    fn changed(&self, query: &str) -> String {
        let mut parts: Vec<String> = match query {
            "" => Vec::new(),
            query => query.split('&').map(str::to_owned).collect(),
        };

        for (name, value) in &self.set {
            // The new parameter takes the place of the first one with its name, or else comes last.
            let position = parts.iter().position(|part| has_name(part, name)).unwrap_or(parts.len());
            parts.retain(|part| !has_name(part, name));
            parts.insert(position, format!("{}={}", escaped(name, "="), escaped(value, "")));
        }
        parts.retain(|part| !self.removed.iter().any(|name| has_name(part, name)));
        parts.join("&")
    }
}

/// Whether a `name=value` part has this name, once both names are decoded.
fn has_name(part: &str, name: &str) -> bool {
    parameter_name(part).eq(decoded(name))
}

/// Percent-encodes whatever is invalid in a query (RFC 3986 §3.4) or would end it or a parameter, and also the
/// `extra_characters`. Existing escapes are kept.
fn escaped(text: &str, extra_characters: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((byte, tail)) = rest.split_first() {
        let is_escape =
            matches!(tail, [high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit());
        let is_allowed = match byte {
            b'%' => is_escape,
            byte if extra_characters.as_bytes().contains(byte) => false,
            byte => byte.is_ascii_alphanumeric() || b"-._~!$'()*+,;=:@/?".contains(byte),
        };
        if is_allowed {
            escaped.push(char::from(*byte));
        } else {
            escaped.push_str(&format!("%{byte:02X}"));
        }
        rest = tail;
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(query: &str, set: &[(&str, &str)], removed: &[&str]) -> String {
        let set = set.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let removed = removed.iter().map(|name| (*name).to_owned()).collect();
        QueryChanges { set, removed }.changed(query)
    }

    /// `OkHttpResponse.query_parameters_to_set` overwrites, and `query_parameters_to_remove` is applied last.
    #[test]
    fn parameters_are_overwritten_added_and_removed_by_name() {
        assert_eq!(changed("a=1&b=2&a=3", &[("a", "x")], &[]), "a=x&b=2");
        assert_eq!(changed("%61=1&b", &[("a", "x"), ("c", "y")], &["b"]), "a=x&c=y");
        assert_eq!(changed("", &[("a", "1")], &[]), "a=1");
        assert_eq!(changed("a&A=1", &[], &["a"]), "A=1");
        assert_eq!(changed("a=1", &[("a", "2")], &["a"]), "");
    }

    /// A value cannot inject another parameter or end the query.
    #[test]
    fn values_are_escaped() {
        assert_eq!(changed("", &[("a", "1&b=2#c d")], &[]), "a=1%26b=2%23c%20d");
        assert_eq!(changed("", &[("a=b&", "\u{e4}%zz%2f")], &[]), "a%3Db%26=%C3%A4%25zz%2f");
    }
}
