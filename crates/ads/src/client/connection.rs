//! A mutual TLS connection to a controller.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use hyper_util::rt::TokioIo;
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
        let mut tls = self.tls.clone();
        let tls = tls.wait_for(Option::is_some).await.map(|tls| tls.clone()).ok().flatten();
        let tls = TlsConnector::from(tls.ok_or(ConnectError::NoTlsConfig)?);
        let name = ServerName::try_from(self.host.clone());
        let name = name.map_err(|_| ConnectError::Name(self.host.clone()))?;
        let connecting = async {
            let addresses = portcullis_dns::lookup_host(&self.host, self.port).await?;
            TcpStream::connect(addresses.as_slice()).await
        };
        let connected = timeout(limits::HANDSHAKE_TIMEOUT, connecting).await;
        let stream = connected.map_err(|_| ConnectError::Timeout)?.map_err(ConnectError::Connect)?;
        let _ = stream.set_nodelay(true);
        let handshake_result = timeout(limits::HANDSHAKE_TIMEOUT, handshake(tls, name, stream)).await;
        let stream = handshake_result.map_err(|_| ConnectError::Timeout)?.map_err(ConnectError::Handshake)?;
        let stream = Arc::new(Mutex::new(Some(TokioIo::new(stream))));
        let connector = service_fn(move |_| {
            let stream = stream.lock().unwrap_or_else(PoisonError::into_inner).take();
            // There is no second connection here: `Client::run` reconnects.
            async move { stream.ok_or(io::ErrorKind::NotConnected).map_err(io::Error::from) }
        });
        let (interval, keepalive_timeout) = limits::CLIENT_KEEPALIVE;
        // The URI is a placeholder: the connector returns the stream that is already open.
        let endpoint = Endpoint::from_static("http://portcullis.dev");
        let endpoint = endpoint.http2_keep_alive_interval(interval).keep_alive_timeout(keepalive_timeout);
        Ok(endpoint.connect_with_connector(connector).await?)
    }
}

/// With TLS 1.3 the client finishes its handshake before the server checks its certificate. So this waits for what
/// follows: an alert, or the HTTP/2 SETTINGS. A client that wrote first might only see a closed connection.
async fn handshake(
    tls: TlsConnector,
    name: ServerName<'static>,
    stream: TcpStream,
) -> io::Result<TlsStream<TcpStream>> {
    let mut stream = tls.connect(name, stream).await?;
    stream.fill_buf().await?;
    Ok(stream)
}
