//! A mutual TLS connection to a controller.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::AsyncBufReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

use super::Client;
use crate::limits;

/// Why connecting failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    #[error("{0}")]
    Connect(io::Error),
    #[error("TLS handshake failed: {0}")]
    Handshake(io::Error),
    #[error("{0:?} is not a valid server name")]
    Name(String),
    #[error("timed out")]
    Timeout,
    #[error("the TLS configuration is no longer available")]
    NoTlsConfig,
    #[error("HTTP/2 error: {0}")]
    Http(#[from] tonic::transport::Error),
}

impl Client {
    /// Connects to one of the controllers, once the TLS configuration is loaded.
    pub(super) async fn connect(&self) -> Result<Channel, ConnectError> {
        let tls = self.wait_for_tls_config().await.ok_or(ConnectError::NoTlsConfig)?;
        let server_name =
            ServerName::try_from(self.host.clone()).map_err(|_| ConnectError::Name(self.host.clone()))?;

        let tcp_stream = timeout(limits::HANDSHAKE_TIMEOUT, self.connect_tcp())
            .await
            .map_err(|_| ConnectError::Timeout)?
            .map_err(ConnectError::Connect)?;
        let _ = tcp_stream.set_nodelay(true);

        let tls_stream =
            timeout(limits::HANDSHAKE_TIMEOUT, handshake(TlsConnector::from(tls), server_name, tcp_stream))
                .await
                .map_err(|_| ConnectError::Timeout)?
                .map_err(ConnectError::Handshake)?;

        grpc_channel(tls_stream).await
    }

    /// Waits until the TLS configuration is loaded. `None` if its sender was dropped before that.
    async fn wait_for_tls_config(&self) -> Option<Arc<ClientConfig>> {
        let mut receiver = self.tls.clone();
        let config = receiver.wait_for(Option::is_some).await.ok()?;
        config.clone()
    }

    /// Resolves the controllers' host, and connects to the first address that accepts.
    async fn connect_tcp(&self) -> io::Result<TcpStream> {
        let addresses = portcullis_dns::lookup_host(&self.host, self.port).await?;
        TcpStream::connect(addresses.as_slice()).await
    }
}

/// Makes a gRPC channel that runs over `stream`, and never opens another connection.
async fn grpc_channel(stream: TlsStream<TcpStream>) -> Result<Channel, ConnectError> {
    // tonic calls the connector to connect, and again whenever the connection breaks. Only the first call gets the
    // stream. Later calls fail on purpose, because reconnecting is the job of `Client::run`.
    let unused_stream = Arc::new(Mutex::new(Some(TokioIo::new(stream))));
    let connector = service_fn(move |_| {
        let stream = unused_stream.lock().unwrap_or_else(PoisonError::into_inner).take();
        async move { stream.ok_or(io::ErrorKind::NotConnected).map_err(io::Error::from) }
    });

    let (interval, keepalive_timeout) = limits::CLIENT_KEEPALIVE;
    // The URI is a placeholder: the connector returns the stream that is already open.
    let endpoint = Endpoint::from_static("http://portcullis.dev")
        .http2_keep_alive_interval(interval)
        .keep_alive_timeout(keepalive_timeout);
    Ok(endpoint.connect_with_connector(connector).await?)
}

/// Performs the TLS handshake, and waits until the server has accepted the client's certificate.
///
/// With TLS 1.3 the client finishes its handshake before the server checks the client's certificate. So this waits for
/// the server's next message: a TLS alert if the certificate was rejected, or else the HTTP/2 SETTINGS. If the client
/// wrote without waiting, it might see only a closed connection, and miss the alert that gives the reason.
async fn handshake(
    connector: TlsConnector,
    server_name: ServerName<'static>,
    stream: TcpStream,
) -> io::Result<TlsStream<TcpStream>> {
    let mut stream = connector.connect(server_name, stream).await?;
    stream.fill_buf().await?;
    Ok(stream)
}
