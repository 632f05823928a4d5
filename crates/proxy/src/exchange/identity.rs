//! The client's identity, and the forwarding headers that carry it. Only trusted clients may supply them.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_http1::{Known, KnownSet, RequestHead};
use portcullis_model::Listener;
use portcullis_routing::Scheme;

use super::ConnectionContext;
use crate::telemetry::{Record, RequestId};
use crate::tls::ClientAuth;
use crate::upstream::PinnedConnections;

/// The client of a connection.
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    /// Its IP address, formatted for `X-Forwarded-For`.
    pub(crate) ip: String,
    /// It is a trusted proxy, whose forwarding headers are kept.
    pub(crate) trusted: bool,
    pub(crate) scheme: Scheme,
    /// The listener that the SNI of its TLS handshake selected.
    pub(crate) tls_listener: Option<Arc<Listener>>,
    /// That SNI, if it is logged.
    pub(crate) server_name: Option<Arc<str>>,
    /// The result of client certificate validation, if that listener has any.
    pub(crate) client_auth: Option<Rc<ClientAuth>>,
    /// The backend connections that are pinned to it.
    pub(crate) pinned: PinnedConnections,
}

impl Client {
    pub(crate) fn new(address: SocketAddr, trusted: bool) -> Client {
        let ip = address.ip().to_canonical().to_string();
        Client {
            address,
            ip,
            trusted,
            scheme: Scheme::Http,
            tls_listener: None,
            server_name: None,
            client_auth: None,
            pinned: PinnedConnections::default(),
        }
    }

    /// A placeholder for requests that the proxy sends itself.
    pub(crate) fn internal() -> Client {
        Client::new(SocketAddr::from(([0; 4], 0)), false)
    }

    /// The same client at another address.
    pub(crate) fn with_address(&self, address: SocketAddr, trusted: bool) -> Client {
        Client {
            scheme: self.scheme,
            tls_listener: self.tls_listener.clone(),
            server_name: self.server_name.clone(),
            client_auth: self.client_auth.clone(),
            pinned: self.pinned.share(),
            ..Client::new(address, trusted)
        }
    }

    /// Whether the client would no longer be admitted, so that its connection must be drained.
    pub(crate) fn is_revoked(&self) -> bool {
        self.client_auth.as_ref().is_some_and(|client_auth| client_auth.is_revoked())
    }

    fn proto(&self) -> &'static [u8] {
        match self.scheme {
            Scheme::Http => b"http",
            Scheme::Https => b"https",
        }
    }
}

/// The Host that backends get for a request without one. They reject an empty Host, and could disclose their own
/// address in a redirect. Envoy is configured with the same value.
const DEFAULT_HOST: &[u8] = b"0.0.0.0";

/// Headers that only a trusted client may set.
const TRUSTED_ONLY: [Known; 3] = [Known::XForwardedClientCert, Known::Forwarded, Known::XForwardedPort];

/// All headers that the proxy sets or checks. Aliases that backends may treat as the same name are removed.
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
pub(super) fn set_forwarding_headers(
    ctx: &ConnectionContext<'_>,
    head: &mut RequestHead,
    record: &mut Record,
) {
    let client = ctx.client;
    head.strip_hop_by_hop();
    head.fields.remove_aliases(MANAGED_HEADERS);
    let debug = ctx.worker.shared.options.debug_header.as_ref();
    if let Some(name) = debug {
        record.wants_debug_header = head.fields.remove(name.as_str().as_bytes()) && client.trusted;
    }
    if client.trusted {
        append(head, Known::XForwardedFor, client.ip.as_bytes());
    } else {
        for known in TRUSTED_ONLY {
            head.fields.remove_known(known);
        }
        replace(head, Known::XForwardedFor, client.ip.as_bytes());
    }
    if let Some(certificate) = client.client_auth.as_ref().and_then(|client_auth| client_auth.forwarded()) {
        append(head, Known::XForwardedClientCert, certificate);
    }
    if !(client.trusted && head.fields.has(Known::XForwardedProto)) {
        replace(head, Known::XForwardedProto, client.proto());
    }
    if !(client.trusted && head.fields.has(Known::XForwardedHost)) {
        let authority = head.authority().unwrap_or_default().to_vec();
        replace(head, Known::XForwardedHost, &authority);
    }
    if head.authority().is_none() {
        head.fields.set(b"Host", DEFAULT_HOST);
    }
    request_id(ctx, head, record);
}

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

fn request_id(ctx: &ConnectionContext<'_>, head: &mut RequestHead, record: &mut Record) {
    if let Some(given) = head.fields.known_value(Known::XRequestId).filter(|_| ctx.client.trusted) {
        record.request_id = given.to_vec();
        return;
    }
    let id = RequestId::new(ctx.worker.random(), ctx.worker.random());
    replace(head, Known::XRequestId, id.as_bytes());
    if record.summary.is_some() || record.wants_debug_header {
        record.request_id = id.as_bytes().to_vec();
    }
}
