//! A blocking HTTP/2 client.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use portcullis_e2e::TestCa;
use portcullis_e2e::http::Response;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio_rustls::TlsConnector;

const TIMEOUT: Duration = Duration::from_secs(30);

/// An HTTP/2 connection, which makes progress only during a request.
pub(crate) struct Http2Connection {
    runtime: Runtime,
    requests: SendRequest<Bytes>,
}

impl Http2Connection {
    /// Connects in plaintext, or with a CA and a server name. `None` if the handshake fails.
    pub(crate) fn open(server: SocketAddr, tls: Option<(&TestCa, &str)>) -> Option<Http2Connection> {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let requests = runtime.block_on(async {
            let stream = TcpStream::connect(server).await.expect("it listens");
            stream.set_nodelay(true).unwrap();
            let Some((ca, name)) = tls else { return handshake(stream).await };
            let name = name.to_owned().try_into().unwrap();
            handshake(TlsConnector::from(ca.client(&[b"h2"])).connect(name, stream).await.ok()?).await
        })?;
        Some(Http2Connection { runtime, requests })
    }

    /// Sends a request without a body. `None` if the stream is reset or the connection closes.
    pub(crate) fn send(&mut self, request: http::Request<()>) -> Option<Response> {
        let exchange = exchange(self.requests.clone(), request);
        let finished = self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, exchange).await });
        finished.expect("a response or a reset").ok()
    }
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Option<SendRequest<Bytes>> {
    let (requests, connection) = h2::client::handshake(stream).await.ok()?;
    tokio::spawn(connection);
    Some(requests)
}

async fn exchange(requests: SendRequest<Bytes>, request: http::Request<()>) -> Result<Response, h2::Error> {
    let (response, _) = requests.ready().await?.send_request(request, true)?;
    let (parts, mut stream) = response.await?.into_parts();
    let mut head = format!("HTTP/2 {}", parts.status);
    for (name, value) in &parts.headers {
        head.push_str(&format!("\r\n{name}: {}", String::from_utf8_lossy(value.as_bytes())));
    }
    let mut body = Vec::new();
    while let Some(data) = stream.data().await.transpose()? {
        stream.flow_control().release_capacity(data.len())?;
        body.extend_from_slice(&data);
    }
    Ok(Response { status: parts.status.as_u16(), head, body })
}
