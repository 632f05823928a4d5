//! Authorization over HTTP: status 200 allows the request.

use portcullis_http1::{HeadError, HeadLimits, Known, KnownSet, PseudoFields, RequestHead, Version};
use portcullis_model::{HeaderName, HeaderValue};

use super::{Decision, HeaderChange, Mutations};
use crate::header_edits::HeaderAction;
use crate::host::Subresponse;

/// Headers that describe the service's response or its connection, plus Host. They are not copied by default.
const RESPONSE_METADATA: KnownSet = KnownSet::of(&[
    Known::Connection,
    Known::ContentEncoding,
    Known::ContentLength,
    Known::ContentType,
    Known::Date,
    Known::Host,
    Known::KeepAlive,
    Known::Server,
    Known::SetCookie,
    Known::Te,
    Known::Trailer,
    Known::TransferEncoding,
    Known::Upgrade,
    Known::Via,
]);

/// The head of the check request: the client's method, host and allowed headers, with this path and query.
///
/// Source: HTTPAuthConfig: Host, method, path, Content-Length and Authorization are always sent.
pub(super) fn check_request(
    request: &RequestHead,
    target: &[u8],
    allowed_headers: &[HeaderName],
    body_length: usize,
) -> Result<RequestHead, HeadError> {
    let pseudo = PseudoFields {
        method: request.method_name(),
        scheme: Some(b"http"),
        authority: request.authority().or_else(|| request.fields.known_value(Known::Host)),
        path: Some(target),
    };
    let mut check = RequestHead::new();
    check.start_multiplexed(Version::Http11, pseudo)?;
    for name in allowed_headers.iter().map(HeaderName::as_str).chain(["authorization"]) {
        let known = Known::from_name(name.as_bytes());
        let is_skipped = matches!(known, Some(Known::Host | Known::ContentLength | Known::Expect))
            || known.is_some_and(|known| KnownSet::NOT_FORWARDED.contains(known))
            || check.fields.get(name.as_bytes()).is_some();
        for value in request.fields.get_all(name.as_bytes()).filter(|_| !is_skipped) {
            check.fields.push(name.as_bytes(), value);
        }
    }
    check.fields.push_known(Known::ContentLength, body_length.to_string().as_bytes());
    check.finish_multiplexed(HeadLimits { block: usize::MAX, fields: usize::MAX }, false)?;
    Ok(check)
}

/// Headers that decide a request's destination and length.
const PROTECTED: KnownSet = KnownSet::of(&[Known::Host, Known::ContentLength]);

/// The service's decision. The listed response headers, or all if there is no list, are copied to the request.
/// Its cookies go to the client, so that it can renew a session.
///
/// Source: HTTPAuthConfig.allowedResponseHeaders.
pub(super) fn decision(
    Subresponse { head, body, .. }: Subresponse,
    listed: Option<&[HeaderName]>,
) -> Decision {
    if head.status() != 200 {
        return Decision::deny(head.status(), head.fields, body);
    }
    let (mut copied, mut response_headers) = (Vec::new(), Vec::new());
    for (name, value, known) in head.fields.iter() {
        let (Some(name), Some(value)) =
            (std::str::from_utf8(name).ok().and_then(HeaderName::new), HeaderValue::new(value))
        else {
            continue;
        };
        if known == Some(Known::SetCookie) {
            response_headers.push(HeaderChange {
                name: name.clone(),
                value: value.clone(),
                action: HeaderAction::Append,
            });
        }
        if is_copied(&name, known, listed) {
            copied.push(HeaderChange { name, value, action: HeaderAction::Append });
        }
    }
    let removed_headers = copied.iter().map(|change| change.name.clone()).collect();
    Decision::Allow(Mutations {
        removed_headers,
        request_headers: copied,
        response_headers,
        ..Mutations::default()
    })
}

/// Whether a header of the service's response is copied to the request.
fn is_copied(name: &HeaderName, known: Option<Known>, listed: Option<&[HeaderName]>) -> bool {
    let is_in = |set: KnownSet| known.is_some_and(|known| set.contains(known));
    match listed {
        None => !is_in(RESPONSE_METADATA) && !is_in(KnownSet::NOT_FORWARDED),
        Some(listed) => is_listable(name) && listed.contains(name),
    }
}

/// Whether listing a header has an effect. Hop-by-hop headers, Host and Content-Length are never copied.
pub(super) fn is_listable(name: &HeaderName) -> bool {
    let known = Known::from_name(name.as_str().as_bytes());
    !known.is_some_and(|known| KnownSet::NOT_FORWARDED.union(PROTECTED).contains(known))
}
