//! External authorization over HTTP. The service is sent a *check* request that resembles the client's, and the status of its
//! response allows or denies the client's request.

use std::net::IpAddr;

use portcullis_http1::{HeadError, HeadLimits, Known, KnownSet, PseudoFields, RequestHead, Version};
use portcullis_model::{HeaderName, HeaderValue, X_FORWARDED_METHOD, X_FORWARDED_URI};

use super::{Decision, HeaderChange, Mutations};
use crate::header_edits::HeaderAction;
use crate::host::Subresponse;

/// Headers that do not identify the client, even if an authorization service returns them. Some describe the service's own
/// response. The others are set by the proxy, and the service may just echo them.
const NOT_IDENTITY: KnownSet = KnownSet::of(&[
    Known::ContentEncoding,
    Known::ContentType,
    Known::Date,
    Known::Server,
    Known::SetCookie,
    Known::Trailer,
    Known::Via,
    Known::XForwardedProto,
    Known::XRequestId,
]);

/// The method of a check, and the statuses that allow the request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Convention {
    /// Envoy's convention: the check has the request's own method, and only 200 allows.
    ExtAuthz,
    /// The convention of Traefik and Caddy: the check is a GET, and any 2xx allows.
    ForwardAuth,
}

impl Convention {
    fn method(self, request: &RequestHead) -> &[u8] {
        match self {
            Convention::ExtAuthz => request.method_name(),
            Convention::ForwardAuth => b"GET",
        }
    }

    fn allows(self, status: u16) -> bool {
        match self {
            Convention::ExtAuthz => status == 200,
            Convention::ForwardAuth => (200..300).contains(&status),
        }
    }
}

/// What the headers of the service's response do to an allowed request.
#[derive(Clone, Copy)]
pub(super) enum ReturnedHeaders<'a> {
    /// The listed headers are copied to the request, and replace its own.
    Copy(&'a [HeaderName]),
    /// No header is copied, and the request's headers with the same names as the returned ones are removed.
    Remove,
}

/// The head of the check request: the client's host and allowed headers, with this path and query.
///
/// Source: HTTPAuthConfig: Host, method, path, Content-Length and Authorization are always sent.
pub(super) fn check_request(
    request: &RequestHead,
    convention: Convention,
    client: IpAddr,
    target: &[u8],
    allowed_headers: &[HeaderName],
    body_length: usize,
) -> Result<RequestHead, HeadError> {
    let pseudo = PseudoFields {
        method: convention.method(request),
        scheme: Some(b"http"),
        authority: request.authority().or_else(|| request.fields.known_value(Known::Host)),
        path: Some(target),
    };
    let mut check = RequestHead::new();
    check.start_multiplexed(Version::Http11, pseudo)?;

    for name in allowed_headers.iter().map(HeaderName::as_str).chain(["authorization"]) {
        let known = Known::from_name(name.as_bytes());
        let is_never_copied = matches!(known, Some(Known::Host | Known::ContentLength | Known::Expect))
            || known.is_some_and(|known| KnownSet::NOT_FORWARDED.contains(known));
        // Also skip a header that was copied already, because a name may be listed twice.
        if is_never_copied || check.fields.get(name.as_bytes()).is_some() {
            continue;
        }

        if let Some(value) = generated_value(request, name, client, allowed_headers) {
            check.fields.push(name.as_bytes(), &value);
            continue;
        }
        for value in request.fields.get_all(name.as_bytes()) {
            check.fields.push(name.as_bytes(), value);
        }
    }

    check.fields.push_known(Known::ContentLength, body_length.to_string().as_bytes());
    let no_limits = HeadLimits { block: usize::MAX, fields: usize::MAX };
    let is_ended = false;
    check.finish_multiplexed(no_limits, is_ended)?;
    Ok(check)
}

/// The proxy's own value for a header that describes the request. Services choose their rules by these headers, so no
/// client may supply one. `None` for any other header.
fn generated_value(
    request: &RequestHead,
    name: &str,
    client: IpAddr,
    allowed_headers: &[HeaderName],
) -> Option<Vec<u8>> {
    match name {
        // A service that also asks for `X-Forwarded-Uri` was written for Traefik. It trusts the first entry of
        // `X-Forwarded-For`, which a client can forge, so it gets only the client's real address. Other services may count
        // entries from the end, so they get the whole list.
        "x-forwarded-for" if allowed_headers.iter().any(|other| other.as_str() == X_FORWARDED_URI) => {
            Some(client.to_canonical().to_string().into_bytes())
        }
        "x-forwarded-host" => Some(request.authority().unwrap_or_default().to_vec()),
        X_FORWARDED_METHOD => Some(request.method_name().to_vec()),
        X_FORWARDED_URI => Some(request.path_and_query().to_vec()),
        _ => None,
    }
}

/// Headers that decide a request's destination and length.
const PROTECTED: KnownSet = KnownSet::of(&[Known::Host, Known::ContentLength]);

/// The service's decision. Cookies that the service sets go to the client, so that the service can renew a session. Headers that
/// the response lists in `Connection` are never copied, because a [`Subresponse`] no longer has them.
///
/// Source: HTTPAuthConfig.allowedResponseHeaders.
pub(super) fn decision(
    Subresponse { head, body, .. }: Subresponse,
    convention: Convention,
    returned: ReturnedHeaders<'_>,
) -> Decision {
    if !convention.allows(head.status()) {
        return Decision::deny(head.status(), head.fields, body);
    }

    let mut mutations = Mutations::default();
    for (name, value, known) in head.fields.iter() {
        let Some(name) = std::str::from_utf8(name).ok().and_then(HeaderName::new) else { continue };
        let Some(value) = HeaderValue::new(value) else { continue };
        if known == Some(Known::SetCookie) {
            mutations.response_headers.push(HeaderChange {
                name: name.clone(),
                value: value.clone(),
                action: HeaderAction::Append,
            });
        }
        match returned {
            ReturnedHeaders::Copy(listed) if is_copyable(&name) && listed.contains(&name) => {
                // Remove the client's values, and append instead of set, because the service may return several.
                mutations.removed_headers.push(name.clone());
                mutations.request_headers.push(HeaderChange { name, value, action: HeaderAction::Append });
            }
            ReturnedHeaders::Remove if may_be_identity(&name, known) => mutations.removed_headers.push(name),
            ReturnedHeaders::Copy(_) | ReturnedHeaders::Remove => {}
        }
    }
    Decision::Allow(mutations)
}

/// Whether a backend may believe that a header with this name was set by the authorization service.
fn may_be_identity(name: &HeaderName, known: Option<Known>) -> bool {
    is_copyable(name) && !known.is_some_and(|known| NOT_IDENTITY.contains(known))
}

/// Whether a header may be copied from the service's response, if `allowedResponseHeaders` lists it. Hop-by-hop
/// headers, `Host` and `Content-Length` never are.
pub(super) fn is_copyable(name: &HeaderName) -> bool {
    let known = Known::from_name(name.as_str().as_bytes());
    !known.is_some_and(|known| KnownSet::NOT_FORWARDED.union(PROTECTED).contains(known))
}
