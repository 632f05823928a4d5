//! Applies a rule's own settings for the forwarding headers, its [`Forwarding`].
//!
//! The listener replaces a request's forwarding headers before the rule is known. But a rule may want to pass on what
//! the client sent. So the received values are saved first, and are used here once the request has been routed.

use portcullis_http1::{Fields, Known, KnownSet, RequestHead};
use portcullis_model::{ClientOptions, ForwardedHost, Forwarding, Rule};
use portcullis_routing::Scheme;

use super::RequestSource;

/// The headers whose received values a rule may need.
const SAVED_HEADERS: KnownSet =
    KnownSet::of(&[Known::XForwardedFor, Known::XForwardedHost, Known::XForwardedPort, Known::XRequestId]);

/// Pairs of a header that we add, and the received header whose values it passes on to the backend.
const ORIGINAL_HEADERS: [(&[u8], Known); 2] = [
    (b"x-original-forwarded-for", Known::XForwardedFor),
    (b"x-original-forwarded-host", Known::XForwardedHost),
];

/// Replaces the content of `received` with the request's forwarding headers.
#[inline]
pub(super) fn save(head: &RequestHead, received: &mut Fields) {
    received.clear();
    if !head.fields.known().intersects(SAVED_HEADERS) {
        return;
    }
    for (_, value, known) in head.fields.iter() {
        if let Some(known) = known.filter(|known| SAVED_HEADERS.contains(*known) && !value.is_empty()) {
            received.push_known(known, value);
        }
    }
}

/// Replaces the Host with the received `X-Forwarded-Host`, if the rule asks for that. This runs after the filters,
/// because they must see the Host that the request was routed by.
#[inline]
pub fn apply_forwarded_host(rule: &Rule, received: &Fields, head: &mut RequestHead) {
    if rule.forwarding().is_some_and(|forwarding| forwarding.host == ForwardedHost::ReplacesHost)
        && let Some(host) = first_forwarded_host(received)
    {
        // An invalid forwarded host leaves the Host as it is.
        _ = head.set_authority(host);
    }
}

/// Applies a rule's forwarding, except for the Host. This runs before the rule's filters.
pub fn apply_forwarding(
    source: &mut impl RequestSource,
    options: Option<&ClientOptions>,
    forwarding: Forwarding,
    received: &Fields,
    fields: &mut Fields,
) {
    // The client's request ID is kept, unless the listener has a setting for request IDs.
    if let Some(id) = received.known_value(Known::XRequestId)
        && options.is_none_or(|options| options.headers.request_id.is_none())
    {
        fields.set(Known::XRequestId.name().as_bytes(), id);
        source.keep_request_id(id);
    }

    if !forwarding.keeps_underscores {
        fields.remove_underscored();
    }

    fields.remove_all_with_aliases(&ORIGINAL_HEADERS.iter().map(|(name, _)| *name));
    for (name, original) in ORIGINAL_HEADERS {
        for value in received.known_values(original) {
            fields.push(name, value);
        }
    }

    if forwarding.host != ForwardedHost::Ignored
        && let Some(host) = first_forwarded_host(received)
    {
        fields.set(Known::XForwardedHost.name().as_bytes(), host);
    }
    if forwarding.sets_port() {
        set_port(forwarding, source, received, fields);
    }
}

/// Sets `X-Forwarded-Port`.
fn set_port(forwarding: Forwarding, source: &impl RequestSource, received: &Fields, fields: &mut Fields) {
    let name = Known::XForwardedPort.name().as_bytes();
    if forwarding.keeps_port
        && let Some(port) = received.known_value(Known::XForwardedPort)
    {
        fields.set(name, port);
    } else if forwarding.uses_proxy_port {
        fields.set(name, source.destination_port().to_string().as_bytes());
    } else {
        let port: &[u8] = match source.scheme() {
            Scheme::Http => b"80",
            Scheme::Https => b"443",
        };
        fields.set(name, port);
    }
}

/// The first entry of `X-Forwarded-Host`, which is the Host that the client sent to the first proxy.
fn first_forwarded_host(received: &Fields) -> Option<&[u8]> {
    let list = received.known_value(Known::XForwardedHost)?;
    let host = list.split(|byte| *byte == b',').next()?.trim_ascii();
    (!host.is_empty()).then_some(host)
}
