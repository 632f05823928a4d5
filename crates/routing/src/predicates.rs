//! Method, header, cookie and query parameter matching.

use smallvec::SmallVec;

use portcullis_model::{CookieMatch, HeaderMatch, HeaderName, Match, QueryMatch};

use crate::{HeaderSource, Request, cookie};

/// The first predicate of a match that a request fails. Predicates are checked in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mismatch<'t> {
    /// The path.
    Path,
    /// The method. Holds the expected one.
    Method(&'t str),
    /// This header, absent or different.
    Header(&'t HeaderMatch),
    /// This cookie, absent or different.
    Cookie(&'t CookieMatch),
    /// This query parameter, absent or different.
    Query(&'t QueryMatch),
}

/// The first predicate other than the path that a request fails.
pub(crate) fn failed_predicate<'t, H: HeaderSource + ?Sized>(
    expected: &'t Match,
    request: &Request<'_, H>,
) -> Option<Mismatch<'t>> {
    if let Some(method) = expected.method.as_deref().filter(|method| *method != request.method) {
        return Some(Mismatch::Method(method));
    }

    // A CORS preflight is routed like the actual request that will follow. It announces the names of that request's
    // headers, but not their values. So an announced header counts as matching, whatever value is expected.
    for header in &expected.headers {
        if !header_matches(header, request.headers) && !request.announces(header.name.as_str()) {
            return Some(Mismatch::Header(header));
        }
    }
    for cookie in &expected.cookies {
        if !cookie_matches(cookie, request.headers) {
            return Some(Mismatch::Cookie(cookie));
        }
    }
    for query in &expected.query {
        if !request.parameters().has_match(&query.name, &query.value) {
            return Some(Mismatch::Query(query));
        }
    }
    None
}

fn cookie_matches<H: HeaderSource + ?Sized>(expected: &CookieMatch, headers: &H) -> bool {
    cookie(headers.values("cookie"), &expected.name).is_some_and(|value| expected.value.matches(value))
}

fn header_matches<H: HeaderSource + ?Sized>(expected: &HeaderMatch, headers: &H) -> bool {
    with_header(headers, &expected.name, |value| expected.value.matches(value)) == Some(true)
}

/// Calls `inspect` with a header's value, if present. Repeated fields are joined with commas (RFC 9110 §5.3).
pub(crate) fn with_header<H: HeaderSource + ?Sized, R>(
    headers: &H,
    name: &HeaderName,
    inspect: impl FnOnce(&[u8]) -> R,
) -> Option<R> {
    let mut values = headers.values(name.as_str());
    let first = values.next()?;
    let Some(second) = values.next() else { return Some(inspect(first)) };

    let mut joined = SmallVec::<u8, 256>::from(first);
    for value in std::iter::once(second).chain(values) {
        joined.push(b',');
        joined.extend(value);
    }
    Some(inspect(&joined))
}
