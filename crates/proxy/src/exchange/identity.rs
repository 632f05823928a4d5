//! The client's identity, and the forwarding headers that carry it. Only trusted clients may supply them.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_http1::{Known, KnownSet, RequestHead};
use portcullis_model::{ClientOptions, Listener, RequestIdMode, SchemeDetection, XfccMode, XfccOptions};
use portcullis_routing::Scheme;
use portcullis_telemetry::TlsFingerprints;

use super::ConnectionContext;
use crate::telemetry::ConnectionLog;
use crate::telemetry::{Record, RequestId};
use crate::tls::config::suite_name;
use crate::tls::{CachedPrincipal, ClientAuth};
use crate::upstream::PinnedConnections;

/// The client of a connection.
pub(crate) struct Client {
    /// The source in the connection's PROXY header, or else its peer.
    pub(crate) address: SocketAddr,
    /// The other end of the socket.
    pub(crate) peer: SocketAddr,
    /// The address that it connected to, for PROXY headers and authorization services. A wildcard address until one needs it.
    pub(crate) destination: SocketAddr,
    /// Its IP address, formatted for `X-Forwarded-For`.
    pub(crate) ip: String,
    /// It is a trusted proxy, whose forwarding headers are kept.
    pub(crate) trusted: bool,
    pub(crate) scheme: Scheme,
    /// The listener that the SNI of its TLS handshake selected, without its routes.
    pub(crate) tls_listener: Option<Arc<Listener>>,
    /// That SNI.
    pub(crate) server_name: Option<Arc<str>>,
    /// The cipher suite of that handshake. QUIC does not tell it.
    pub(crate) cipher_suite: Option<rustls::CipherSuite>,
    /// The fingerprints of that handshake, if the listener asks for them.
    pub(crate) fingerprints: Option<Arc<TlsFingerprints>>,
    /// The principal of that listener's certificate.
    pub(crate) server_principal: Option<Arc<CachedPrincipal>>,
    /// The result of client certificate validation, if that listener has any.
    pub(crate) client_auth: Option<Rc<ClientAuth>>,
    /// The backend connections that are pinned to it.
    pub(crate) pinned: PinnedConnections,
    /// Its line in the port's logs of connections, if there are any.
    pub(crate) log: Option<Rc<ConnectionLog>>,
}

impl Client {
    pub(crate) fn new(address: SocketAddr, trusted: bool) -> Client {
        let ip = address.ip().to_canonical().to_string();
        Client {
            address,
            peer: address,
            destination: SocketAddr::from(([0; 4], 0)),
            ip,
            trusted,
            scheme: Scheme::Http,
            tls_listener: None,
            server_name: None,
            cipher_suite: None,
            fingerprints: None,
            server_principal: None,
            client_auth: None,
            pinned: PinnedConnections::default(),
            log: None,
        }
    }

    /// A placeholder for requests that the proxy sends itself.
    pub(crate) fn internal() -> Client {
        Client::new(SocketAddr::from(([0; 4], 0)), false)
    }

    /// The same client at another address.
    pub(crate) fn with_address(&self, address: SocketAddr, trusted: bool) -> Client {
        Client {
            destination: self.destination,
            scheme: self.scheme,
            tls_listener: self.tls_listener.clone(),
            server_name: self.server_name.clone(),
            cipher_suite: self.cipher_suite,
            fingerprints: self.fingerprints.clone(),
            server_principal: self.server_principal.clone(),
            client_auth: self.client_auth.clone(),
            log: self.log.clone(),
            pinned: self.pinned.share(),
            ..Client::new(address, trusted)
        }
    }

    /// Whether a newer configuration rejects the client's certificate, so that its connection must be drained.
    pub(crate) fn is_revoked(&self) -> bool {
        self.client_auth.as_ref().is_some_and(|client_auth| client_auth.is_revoked())
    }

    /// Its TLS version and cipher suite, as OpenSSL names them.
    pub(crate) fn tls_names(&self) -> [Option<&'static str>; 2] {
        let cipher = self.cipher_suite.and_then(suite_name);
        let is_tls12 = cipher.is_some_and(|name| !name.starts_with("TLS_"));
        [self.tls_listener.as_ref().map(|_| if is_tls12 { "TLSv1.2" } else { "TLSv1.3" }), cipher]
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
const TRUSTED_ONLY: [Known; 2] = [Known::Forwarded, Known::XForwardedPort];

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
///
/// The forwarding headers of a client pod in the mesh stay as they are.
pub(super) fn set_forwarding_headers(
    ctx: &ConnectionContext<'_>,
    options: Option<&ClientOptions>,
    head: &mut RequestHead,
    record: &mut Record,
) {
    let client = ctx.client;
    head.strip_hop_by_hop();
    if ctx.worker.pod.is_some() {
        return keep_forwarding_headers(head, record);
    }
    head.fields.remove_aliases(MANAGED_HEADERS);
    let debug = ctx.worker.shared.options.debug_header.as_ref();
    if let Some(name) = debug {
        record.wants_debug_header = head.fields.remove(name.as_str().as_bytes()) && client.trusted;
    }
    if !client.trusted {
        for known in TRUSTED_ONLY {
            head.fields.remove_known(known);
        }
    }
    forward_client(client, options, head);
    forward_certificate(client, options.and_then(|options| options.headers.xfcc.as_ref()), head);
    if !(client.trusted && head.fields.has(Known::XForwardedHost)) {
        head.fields.remove_known(Known::XForwardedHost);
        head.push_authority_as(Known::XForwardedHost);
    }
    if head.authority().is_none() {
        head.fields.set(b"Host", DEFAULT_HOST);
    }
    request_id(ctx, options.and_then(|options| options.headers.request_id), head, record);
}

#[inline(never)]
fn keep_forwarding_headers(head: &mut RequestHead, record: &mut Record) {
    if head.authority().is_none() {
        head.fields.set(b"Host", DEFAULT_HOST);
    }
    if let Some(id) = head.fields.known_value(Known::XRequestId).filter(|_| record.summary.is_some()) {
        record.request_id = id.to_vec();
    }
}

/// Sets `X-Forwarded-For` and `X-Forwarded-Proto`.
fn forward_client(client: &Client, options: Option<&ClientOptions>, head: &mut RequestHead) {
    let detection = options.map(|options| &options.client_ip);
    let is_proxy =
        client.trusted || detection.is_some_and(|detection| detection.source.trusts(client.address.ip()));
    match (is_proxy, detection.is_some_and(|detection| detection.skip_xff_append)) {
        (true, false) => append(head, Known::XForwardedFor, client.ip.as_bytes()),
        (true, true) => {}
        (false, false) => replace(head, Known::XForwardedFor, client.ip.as_bytes()),
        (false, true) => replace(head, Known::XForwardedFor, b""),
    }
    let scheme = options.map(|options| options.scheme).unwrap_or_default();
    if scheme.uses_proxy_port && client.destination.port() == SchemeDetection::HTTPS_PORT {
        replace(head, Known::XForwardedProto, b"https");
    } else if !((is_proxy || scheme.trusts_any_peer) && head.fields.has(Known::XForwardedProto)) {
        let by_port = options.and_then(|options| scheme_by_port(client, options));
        replace(head, Known::XForwardedProto, by_port.map_or(client.proto(), str::as_bytes));
    }
}

/// The scheme that the destination port in the client's PROXY header stands for.
fn scheme_by_port(client: &Client, options: &ClientOptions) -> Option<&'static str> {
    let ports = options.scheme_ports.as_ref()?;
    let has_proxy_header = client.address != client.peer;
    ports.scheme_of(client.destination.port()).filter(|_| has_proxy_header)
}

/// Sets `x-forwarded-client-cert`. By default a trusted proxy's is kept, and a verified certificate is appended.
fn forward_certificate(client: &Client, options: Option<&XfccOptions>, head: &mut RequestHead) {
    let verified = client.client_auth.as_deref().filter(|client_auth| client_auth.is_verified());
    let keeps_incoming = options.map_or(client.trusted, |options| match options.mode {
        XfccMode::Sanitize | XfccMode::SanitizeSet => false,
        XfccMode::ForwardOnly | XfccMode::AppendForward => verified.is_some(),
        XfccMode::AlwaysForwardOnly => true,
    });
    if !keeps_incoming {
        head.fields.remove_known(Known::XForwardedClientCert);
    }
    let Some((client_auth, listener)) = verified.zip(client.tls_listener.as_deref()) else { return };
    match options {
        None => append(head, Known::XForwardedClientCert, client_auth.forwarded().unwrap_or_default()),
        Some(XfccOptions { mode: XfccMode::AppendForward | XfccMode::SanitizeSet, details }) => {
            let element = client_auth.forwarded_with(details, listener).unwrap_or_default();
            append(head, Known::XForwardedClientCert, &element);
        }
        Some(_) => {}
    }
}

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

fn request_id(
    ctx: &ConnectionContext<'_>,
    mode: Option<RequestIdMode>,
    head: &mut RequestHead,
    record: &mut Record,
) {
    let (keeps, generates) = match mode {
        None => (ctx.client.trusted, true),
        Some(RequestIdMode::PreserveOrGenerate) => (true, true),
        Some(RequestIdMode::Generate) => (false, true),
        Some(RequestIdMode::Preserve | RequestIdMode::Disable) => (true, false),
    };
    if let Some(given) = head.fields.known_value(Known::XRequestId).filter(|_| keeps) {
        record.request_id = given.to_vec();
        return;
    }
    if !generates {
        return;
    }
    let id = RequestId::new(ctx.worker.random(), ctx.worker.random());
    replace(head, Known::XRequestId, id.as_bytes());
    if record.summary.is_some() || record.wants_debug_header {
        record.request_id = id.as_bytes().to_vec();
    }
}
