//! The forwarding headers (`X-Forwarded-For` and the like), which tell the backend who the client is.
//!
//! Any client could forge them. So the received values are replaced, unless the peer is a trusted proxy or the
//! listener's options say otherwise.

use portcullis_http1::{Known, KnownSet, RequestHead};
use portcullis_model::{ClientOptions, RequestIdMode, SchemeDetection, XfccMode, XfccOptions};

use super::RequestSource;

/// The Host that backends get for a request without one. Backends reject an empty Host, and without any they could
/// disclose their own address in a redirect. When Envoy is the data plane, we configure it with the same value.
const DEFAULT_HOST: &[u8] = b"0.0.0.0";

/// Headers that only a trusted client may set.
const TRUSTED_ONLY: [Known; 2] = [Known::Forwarded, Known::XForwardedPort];

/// All headers that the proxy sets or checks. Their aliases, such as `x_forwarded_for`, are removed from requests,
/// because a backend may treat an alias as the real header.
const MANAGED_HEADERS: KnownSet = KnownSet::of(&[
    Known::Forwarded,
    Known::XForwardedClientCert,
    Known::XForwardedFor,
    Known::XForwardedHost,
    Known::XForwardedPort,
    Known::XForwardedProto,
    Known::XRequestId,
]);

/// Removes hop-by-hop headers, and sets `X-Forwarded-For`, `-Proto`, `-Host`, `x-request-id` and, for a client with
/// a verified certificate, `x-forwarded-client-cert`. A request without a host gets [`DEFAULT_HOST`].
pub(super) fn set(source: &mut impl RequestSource, options: Option<&ClientOptions>, head: &mut RequestHead) {
    head.strip_hop_by_hop();
    if source.keeps_forwarding_headers() {
        return keep_as_received(source, head);
    }

    head.fields.remove_aliases(MANAGED_HEADERS);
    source.take_debug_header(&mut head.fields);
    let is_trusted = source.is_trusted();
    if !is_trusted {
        for known in TRUSTED_ONLY {
            head.fields.remove_known(known);
        }
    }

    forward_client(source, options, head);
    forward_certificate(source, options.and_then(|options| options.headers.xfcc.as_ref()), head);
    let keeps_forwarded_host = is_trusted && head.fields.has(Known::XForwardedHost);
    if !keeps_forwarded_host {
        head.fields.remove_known(Known::XForwardedHost);
        head.push_authority_as(Known::XForwardedHost);
    }
    if head.authority().is_none() {
        head.fields.set(b"Host", DEFAULT_HOST);
    }
    set_request_id(source, options.and_then(|options| options.headers.request_id), head);
}

/// Leaves the forwarding headers unchanged. Only supplies a missing Host, and records the request's ID.
#[inline(never)]
fn keep_as_received(source: &mut impl RequestSource, head: &mut RequestHead) {
    if head.authority().is_none() {
        head.fields.set(b"Host", DEFAULT_HOST);
    }
    if let Some(id) = head.fields.known_value(Known::XRequestId) {
        source.keep_request_id(id);
    }
}

/// Sets `X-Forwarded-For` and `X-Forwarded-Proto`.
fn forward_client(source: &impl RequestSource, options: Option<&ClientOptions>, head: &mut RequestHead) {
    let detection = options.map(|options| &options.client_ip);
    let is_trusted_proxy =
        source.is_trusted() || detection.is_some_and(|detection| detection.source.trusts(source.peer()));
    let skips_append = detection.is_some_and(|detection| detection.skip_xff_append);
    let entry = if skips_append { None } else { source.peer_text() };
    if !is_trusted_proxy {
        replace(head, Known::XForwardedFor, entry.unwrap_or_default().as_bytes());
    } else if let Some(entry) = entry {
        append(head, Known::XForwardedFor, entry.as_bytes());
    }

    let scheme = options.map_or_default(|options| options.scheme);
    let trusts_proto = is_trusted_proxy || scheme.trusts_any_peer;
    if scheme.uses_proxy_port && source.destination_port() == SchemeDetection::HTTPS_PORT {
        replace(head, Known::XForwardedProto, b"https");
    } else if !trusts_proto || !head.fields.has(Known::XForwardedProto) {
        let by_port = options.and_then(|options| scheme_by_port(source, options));
        replace(head, Known::XForwardedProto, by_port.unwrap_or(source.scheme().as_str()).as_bytes());
    }
}

/// The scheme that the listener's options assign to the destination port in the PROXY header. `None` if the connection
/// has no PROXY header, or its port has no scheme.
fn scheme_by_port(source: &impl RequestSource, options: &ClientOptions) -> Option<&'static str> {
    let scheme = options.scheme_ports.as_ref()?.scheme_of(source.destination_port())?;
    source.has_proxy_header().then_some(scheme)
}

/// Sets `x-forwarded-client-cert`. By default, the value that a trusted proxy has sent is kept, and a description of the
/// client's certificate is appended if that was verified.
fn forward_certificate(source: &impl RequestSource, options: Option<&XfccOptions>, head: &mut RequestHead) {
    let is_verified = source.has_verified_certificate();
    let keeps_incoming = options.map_or(source.is_trusted(), |options| match options.mode {
        XfccMode::Sanitize | XfccMode::SanitizeSet => false,
        XfccMode::ForwardOnly | XfccMode::AppendForward => is_verified,
        XfccMode::AlwaysForwardOnly => true,
    });
    if !keeps_incoming {
        head.fields.remove_known(Known::XForwardedClientCert);
    }

    let appends =
        |options: &XfccOptions| matches!(options.mode, XfccMode::AppendForward | XfccMode::SanitizeSet);
    if is_verified && options.is_none_or(appends) {
        let details = options.map(|options| &options.details[..]);
        source.describe_certificate(details, |element| append(head, Known::XForwardedClientCert, element));
    }
}

/// Replaces all values of a header. An empty value only removes them.
#[inline(always)] // so that the name is a constant
fn replace(head: &mut RequestHead, known: Known, value: &[u8]) {
    head.fields.remove_known(known);
    if !value.is_empty() {
        head.fields.push_known(known, value);
    }
}

/// Appends to a list header that grows with every proxy.
fn append(head: &mut RequestHead, known: Known, element: &[u8]) {
    let mut list: Vec<u8> = Vec::new();
    for value in head.fields.known_values(known) {
        list.extend_from_slice(value);
        list.extend_from_slice(b", ");
    }
    list.extend_from_slice(element);
    replace(head, known, &list);
}

/// Keeps the request's `x-request-id` or generates one. By default, only that of a trusted proxy is kept.
fn set_request_id(source: &mut impl RequestSource, mode: Option<RequestIdMode>, head: &mut RequestHead) {
    let (keeps, generates) = match mode {
        None => (source.is_trusted(), true),
        Some(RequestIdMode::PreserveOrGenerate) => (true, true),
        Some(RequestIdMode::Generate) => (false, true),
        Some(RequestIdMode::Preserve | RequestIdMode::Disable) => (true, false),
    };
    if keeps && let Some(received_id) = head.fields.known_value(Known::XRequestId) {
        source.keep_request_id(received_id);
    } else if generates {
        source.generate_request_id(|id| replace(head, Known::XRequestId, id));
    }
}
