//! TLS to backends.
//!
//! A Gateway can supply a client certificate and default settings (`GatewayTls`). Each combination of a backend and those
//! has its own rustls configuration, and with it its own session cache. So a session that was established with one identity
//! or trust is never resumed with another.

mod gateway;
mod names;
mod verifier;

use std::io;
use std::sync::Arc;

use portcullis_model::{Alpn, EndpointAddress, NamedTlsValue, UpstreamProtocol, UpstreamTls};
use rustix::net::RecvFlags;
use rustls::ClientConfig;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::sign::SingleCertAndKey;
use tokio_rustls::TlsConnector;

pub(crate) use gateway::GatewayTls;

use self::names::Names;
use self::verifier::Verifier;
use super::cluster::next_id;
use super::connect::ConnectError;
use super::pool::ProtocolRequirement;
use super::socket::Socket;
use crate::reason::Reason;
use crate::tls::config;

/// A connection over TLS.
pub(crate) type TlsStream = tokio_rustls::client::TlsStream<Socket>;

/// The TLS client configuration of a backend.
#[derive(Debug)]
pub(crate) struct TlsClient {
    /// Identifies this configuration within the process.
    pub(super) id: u64,
    config: Arc<ClientConfig>,
    /// Like `config`, but offers only HTTP/1.1 in ALPN. It is for requests that cannot use HTTP/2, such as upgrades.
    http1_config: Arc<ClientConfig>,
    /// Decides the SNI of each connection.
    names: Names,
    /// The settings that the configuration was built from.
    source: (Arc<UpstreamTls>, GatewayTls),
}

/// Why TLS to a backend cannot be set up.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SetUpError {
    #[error("{0} is not a valid server name")]
    Name(String),
    #[error("incompatible TLS settings: {0}")]
    Settings(#[from] rustls::Error),
}

impl TlsClient {
    pub(crate) fn new(
        tls: &UpstreamTls,
        protocol: UpstreamProtocol,
        gateway: &GatewayTls,
    ) -> Result<TlsClient, SetUpError> {
        let tls = &Arc::new(tls.with_defaults(gateway.defaults.as_deref()));
        let names = Names::new(&tls.server_name)?;

        let groups = tls.options.curves.iter().map(|curve| config::group_of(*curve));
        let provider = Arc::new(CryptoProvider {
            cipher_suites: config::suites(&tls.options),
            kx_groups: groups.collect(),
            ..default_provider()
        });
        let verifier = Arc::new(Verifier::new(tls));
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(config::versions(&tls.options))?
            // rustls calls every custom verifier dangerous. Ours adds pinned certificates and `subjectAltNames`.
            .dangerous()
            .with_custom_certificate_verifier(verifier);

        let certificate = tls.identity.as_deref().or(gateway.certificate.as_deref());
        let mut config = match certificate {
            Some(certificate) => {
                let resolver = SingleCertAndKey::from((**certificate.certified_key()).clone());
                builder.with_client_cert_resolver(Arc::new(resolver))
            }
            None => builder.with_no_client_auth(),
        };

        let mut http1_config = config.clone();
        config.alpn_protocols = alpn_to_offer(tls.alpn.as_deref(), protocol);

        // `http1_config` starts from the configured list, or else the default for HTTP/1, and then keeps only HTTP/1.1.
        http1_config.alpn_protocols = alpn_to_offer(tls.alpn.as_deref(), UpstreamProtocol::Http1);
        http1_config.alpn_protocols.retain(|offered| offered == Alpn::Http11.as_str().as_bytes());

        Ok(TlsClient {
            id: next_id(),
            config: Arc::new(config),
            http1_config: Arc::new(http1_config),
            names,
            source: (Arc::clone(tls), gateway.clone()),
        })
    }

    /// Whether both were built from the same settings, so that they present the same certificate and accept the same
    /// endpoints.
    pub(super) fn has_settings_of(&self, other: &TlsClient) -> bool {
        self.source == other.source
    }

    /// Performs the handshake on a new connection.
    pub(super) async fn connect(
        &self,
        socket: Socket,
        endpoint: &EndpointAddress,
        requirement: ProtocolRequirement,
    ) -> Result<Box<TlsStream>, ConnectError> {
        let config = match requirement {
            ProtocolRequirement::Any | ProtocolRequirement::Http2 => &self.config,
            ProtocolRequirement::Http1 | ProtocolRequirement::Upgrade | ProtocolRequirement::WebSocket => {
                &self.http1_config
            }
        };

        let connector = TlsConnector::from(Arc::clone(config));
        let connected = Box::pin(connector.connect(self.names.for_endpoint(endpoint), socket)).await;
        connected
            .map(Box::new)
            .map_err(|error| ConnectError { reason: failure_reason(&error), cause: Some(error) })
    }
}

/// The ALPN protocols to offer (RFC 7301): those that the policy has `listed`, or else those that fit the backend's protocol.
fn alpn_to_offer(listed: Option<&[Alpn]>, protocol: UpstreamProtocol) -> Vec<Vec<u8>> {
    let defaults: &[Alpn] = match protocol {
        // A backend that does not declare HTTP/2 is still offered it, and may choose it.
        UpstreamProtocol::Http1 => &[Alpn::H2, Alpn::Http11],
        UpstreamProtocol::Http2 => &[Alpn::H2],
        // At L4 the client's application protocol is unknown.
        UpstreamProtocol::Tcp | UpstreamProtocol::Tls | UpstreamProtocol::Udp => &[],
    };
    listed.unwrap_or(defaults).iter().map(|protocol| protocol.as_str().into()).collect()
}

/// The reason under which a failed handshake is counted.
fn failure_reason(error: &io::Error) -> Reason {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match inner {
        Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented) => {
            Reason::UpstreamCertificate
        }
        _ => Reason::UpstreamTls,
    }
}

/// Whether a pooled connection can take a request: the endpoint has neither closed it nor sent application data.
///
/// Unlike with plaintext, bytes in the socket do not show that the connection is unusable. They may be TLS messages such as
/// session tickets. So we pass all that has arrived to rustls, and then look at what it has found.
pub(super) fn is_idle(stream: &mut TlsStream) -> bool {
    let (socket, session) = stream.get_mut();
    let mut bytes = [0u8; 2048];
    loop {
        let state = session.process_new_packets();
        if state.is_ok_and(|state| state.plaintext_bytes_to_read() > 0 || state.peer_has_closed()) {
            return false;
        }

        let received = match socket.recv(&mut bytes, RecvFlags::empty()) {
            Ok(0) => return false,
            Ok(received) => received,
            Err(error) => return error == rustix::io::Errno::AGAIN,
        };

        let mut received = bytes.get(..received).unwrap_or_default();
        while !received.is_empty() {
            if !matches!(session.read_tls(&mut received), Ok(1..)) || session.process_new_packets().is_err() {
                return false;
            }
        }
    }
}
