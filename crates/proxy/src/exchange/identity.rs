//! The client of a connection.

mod records;

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::Listener;
use portcullis_routing::Scheme;
use portcullis_telemetry::TlsFingerprints;

use crate::telemetry::ConnectionLog;
use crate::tls::config::suite_name;
use crate::tls::{CachedPrincipal, ClientAuth};
use crate::upstream::PinnedConnections;

/// The client of a connection.
pub(crate) struct Client {
    /// The source in the connection's PROXY header, or else its peer.
    pub(crate) address: SocketAddr,
    /// The other end of the socket.
    pub(crate) peer: SocketAddr,
    /// The address that the client connected to, for PROXY headers and authorization services. It is filled in only if one
    /// of those needs it, and is a wildcard address otherwise.
    pub(crate) destination: SocketAddr,
    /// The client's IP address, formatted for `X-Forwarded-For`.
    pub(crate) ip: String,
    /// Whether the client is a trusted proxy, whose forwarding headers are kept.
    pub(crate) trusted: bool,
    pub(crate) scheme: Scheme,
    /// The listener that the SNI of the TLS handshake selected, without its routes.
    pub(crate) tls_listener: Option<Arc<Listener>>,
    /// The SNI of the TLS handshake.
    pub(crate) server_name: Option<Arc<str>>,
    /// The cipher suite of the TLS handshake. `None` for QUIC, which does not report it.
    pub(crate) cipher_suite: Option<rustls::CipherSuite>,
    /// The fingerprints of the TLS handshake, if the listener asks for them.
    pub(crate) fingerprints: Option<Arc<TlsFingerprints>>,
    /// The identity in the proxy's own certificate on `tls_listener`, which filters report to their services.
    pub(crate) server_principal: Option<Arc<CachedPrincipal>>,
    /// The result of client certificate validation, if `tls_listener` validates them.
    pub(crate) client_auth: Option<Rc<ClientAuth>>,
    /// The backend connections that only this client may use, because they carry its NTLM or Negotiate credentials.
    pub(crate) pinned: PinnedConnections,
    /// The connection's entry in the port's connection logs, if the port has any.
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
        let trusted = false;
        Client::new(SocketAddr::from(([0; 4], 0)), trusted)
    }

    /// A copy of this client with another source address. `peer` is set to that address too.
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

    /// The connection's TLS version and cipher suite, in this order, as OpenSSL names them.
    pub(crate) fn tls_names(&self) -> [Option<&'static str>; 2] {
        let cipher = self.cipher_suite.and_then(suite_name);

        // In OpenSSL's naming, only the suites of TLS 1.3 start with `TLS_`. QUIC reports no suite, and always uses TLS 1.3.
        let is_tls12 = cipher.is_some_and(|name| !name.starts_with("TLS_"));
        let version = match self.tls_listener {
            None => None,
            Some(_) if is_tls12 => Some("TLSv1.2"),
            Some(_) => Some("TLSv1.3"),
        };
        [version, cipher]
    }
}
