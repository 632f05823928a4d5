//! Reads and removes the parts of a request that carry credentials and identities: cookies, query parameters and
//! headers.

use portcullis_http1::{Known, RequestHead};
use portcullis_model::{HeaderName, canonical_path};
use portcullis_routing::decoded;

use crate::limits::MAX_REALM_BYTES;

/// The credentials that follow an authentication scheme, or `None` if the value has another scheme. `scheme` ends in a
/// space, and its letter case does not matter (RFC 9110 §11.1).
pub(crate) fn strip_scheme<'v>(value: &'v [u8], scheme: &str) -> Option<&'v [u8]> {
    let (start, credentials) = value.split_at_checked(scheme.len())?;
    start.eq_ignore_ascii_case(scheme.as_bytes()).then_some(credentials)
}

/// The value of the first cookie with this name, without enclosing quotes.
pub(crate) fn cookie<'r>(request: &'r RequestHead, name: &str) -> Option<&'r [u8]> {
    portcullis_routing::cookie(request.fields.known_values(Known::Cookie), name)
}

/// The name and value of each cookie, in order. Values keep their quotes, and a part without `=` is skipped.
pub(crate) fn cookies(request: &RequestHead) -> impl Iterator<Item = (&[u8], &[u8])> {
    cookie_pairs(request).filter_map(split_pair)
}

/// Removes the cookies whose names `keep` rejects, and the Cookie header if none is left.
pub(crate) fn retain_cookies(request: &mut RequestHead, mut keep: impl FnMut(&[u8]) -> bool) {
    let mut is_kept = |pair: &&[u8]| split_pair(pair).is_none_or(|(name, _)| keep(name));
    let kept: Vec<&[u8]> = cookie_pairs(request).filter(&mut is_kept).collect();
    if kept.len() == cookie_pairs(request).count() {
        return;
    }

    let joined = kept.join(&b"; "[..]);
    request.fields.remove_known(Known::Cookie);
    if !joined.is_empty() {
        request.fields.push_known(Known::Cookie, &joined);
    }
}

/// Removes all cookies with this name.
pub(crate) fn remove_cookie(request: &mut RequestHead, name: &str) {
    // Most requests do not have the cookie, and this check spares them an allocation.
    if cookies(request).any(|(other, _)| other == name.as_bytes()) {
        retain_cookies(request, |other| other != name.as_bytes());
    }
}

/// The `name=value` parts of all Cookie headers.
fn cookie_pairs(request: &RequestHead) -> impl Iterator<Item = &[u8]> {
    let pairs = request.fields.known_values(Known::Cookie).flat_map(|list| list.split(|byte| *byte == b';'));
    pairs.map(<[u8]>::trim_ascii_start).filter(|pair| !pair.is_empty())
}

/// The name and the value of a cookie. `None` without `=`.
fn split_pair(pair: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut parts = pair.splitn(2, |byte| *byte == b'=');
    Some((parts.next()?, parts.next()?))
}

/// The value of the first query parameter with this name, percent-decoded.
pub(crate) fn query_parameter(request: &RequestHead, name: &str) -> Option<Vec<u8>> {
    portcullis_routing::query_parameter(query(request)?, name)
}

/// Removes all query parameters with this name, however it is escaped. The others keep their order and spelling.
pub(crate) fn remove_query_parameter(request: &mut RequestHead, name: &str) {
    let Some(query) = query(request) else { return };
    let kept_parts: Vec<&str> =
        query.split('&').filter(|part| !parameter_name(part).eq(name.bytes())).collect();
    let kept = kept_parts.join("&");
    if kept.len() < query.len() {
        request.set_query(if kept.is_empty() { None } else { Some(kept.as_bytes()) });
    }
}

/// The decoded name of a `name=value` part of a query.
pub(crate) fn parameter_name(part: &str) -> impl Iterator<Item = u8> {
    decoded(part.split_once('=').map_or(part, |(name, _)| name))
}

/// The request's query. `None` if it has none, or if it is not UTF-8. No rule matches a request with such a query.
fn query(request: &RequestHead) -> Option<&str> {
    std::str::from_utf8(request.query()?).ok()
}

/// Sets or removes a header that the backend trusts to come from the proxy. The client's values are removed. So are
/// those whose names differ only in `_` and `-`, since CGI and similar interfaces (RFC 3875 §4.1.18) map both to the
/// same variable.
pub(crate) fn set_trusted_header(request: &mut RequestHead, name: &HeaderName, value: Option<&[u8]>) {
    let name = name.as_str().as_bytes();
    request.fields.remove_with_aliases(name);
    if let Some(value) = value {
        request.fields.push(name, value);
    }
}

/// Replaces the path and query with a `:path` from an extension. `None` if that is not a valid `/path?query`.
pub(crate) fn set_target(request: &mut RequestHead, target: &str) -> Option<()> {
    if !target.starts_with('/') || !target.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#') {
        return None;
    }

    let (path, query) = target.split_once('?').map_or((target, None), |(path, query)| (path, Some(query)));
    request.set_path(canonical_path(path).ok()?.as_bytes());
    request.set_query(query.map(str::as_bytes));
    Some(())
}

/// The URL that the client requested.
pub(crate) fn request_url(request: &RequestHead) -> Vec<u8> {
    let scheme = request.fields.known_value(Known::XForwardedProto).unwrap_or(b"http");
    [scheme, b"://", request.authority().unwrap_or_default(), &request.path_and_query()].concat()
}

/// A `WWW-Authenticate` value for this scheme and realm.
pub(crate) fn realm_challenge(scheme: &str, realm: &[u8]) -> Vec<u8> {
    let mut value = format!("{scheme} realm=\"").into_bytes();
    for &byte in realm.iter().take(MAX_REALM_BYTES) {
        if matches!(byte, b'"' | b'\\') {
            value.push(b'\\');
        }
        value.push(byte);
    }
    value.push(b'"');
    value
}

#[cfg(test)]
mod tests {
    use portcullis_http1::{PseudoFields, Version};

    use super::*;

    fn request(target: &str, headers: &[(&str, &str)]) -> RequestHead {
        let (authority, path) = (Some(&b"a.test"[..]), Some(target.as_bytes()));
        let mut head = RequestHead::new();
        let pseudo = PseudoFields { method: b"GET", scheme: Some(b"http"), authority, path };
        head.start_multiplexed(Version::Http2, pseudo).unwrap();
        headers.iter().for_each(|(name, value)| head.fields.push(name.as_bytes(), value.as_bytes()));
        head
    }

    #[test]
    fn every_cookie_of_the_name_is_removed_and_the_others_are_kept() {
        for (lines, expected) in [
            (&["a=1"][..], None),
            (&["b=2; a=1;flag; a=3", "aa=4; c=a=5"], Some("b=2; flag; aa=4; c=a=5")),
            (&["b=2;A=1"], Some("b=2;A=1")),
        ] {
            let mut head = request("/", &lines.iter().map(|line| ("cookie", *line)).collect::<Vec<_>>());
            remove_cookie(&mut head, "a");
            assert_eq!(head.fields.get(b"cookie"), expected.map(str::as_bytes), "{lines:?}");
        }
    }

    #[test]
    fn a_query_parameter_is_removed_in_every_spelling() {
        for (target, expected) in [("/?a=1", "/"), ("/?z=%20&%61=1&b&a", "/?z=%20&b"), ("/?A=1&&", "/?A=1&&")]
        {
            let mut head = request(target, &[]);
            remove_query_parameter(&mut head, "a");
            assert_eq!(&*head.path_and_query(), expected.as_bytes(), "{target}");
        }
    }
}
