//! Clients that send one request on a new connection, over each HTTP version.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use http::{Request, Response};
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::client::conn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use portcullis_testkit::TestCa;
use quinn::crypto::rustls::QuicClientConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub(crate) const HOST: &str = "app.test";

pub(crate) type Headers<'h> = &'h [(&'h str, &'h str)];

fn request<B>(uri: &str, headers: Headers<'_>, body: B) -> Request<B> {
    let with = |request: http::request::Builder, (name, value): &(&str, &str)| request.header(*name, *value);
    headers.iter().fold(Request::get(uri), with).body(body).unwrap()
}

async fn collect(response: Response<Incoming>) -> Response<Vec<u8>> {
    let (head, body) = response.into_parts();
    Response::from_parts(head, body.collect().await.unwrap().to_bytes().to_vec())
}

pub(crate) async fn tcp(port: u16) -> TcpStream {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap()
}

pub(crate) async fn tls(port: u16, ca: &TestCa, alpn: &[u8]) -> TlsStream<TcpStream> {
    TlsConnector::from(ca.client(&[alpn])).connect(HOST.try_into().unwrap(), tcp(port).await).await.unwrap()
}

pub(crate) async fn http1<S>(stream: S, path: &str, headers: Headers<'_>) -> Response<Vec<u8>>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (mut sender, connection) = conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let request = request(path, &[headers, &[("host", HOST)]].concat(), Empty::<Bytes>::new());
    collect(sender.send_request(request).await.unwrap()).await
}

pub(crate) async fn http2(port: u16, ca: &TestCa, path: &str, headers: Headers<'_>) -> Response<Vec<u8>> {
    let stream = TokioIo::new(tls(port, ca, b"h2").await);
    let (mut sender, connection) = conn::http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    let request = request(&format!("https://{HOST}{path}"), headers, Empty::<Bytes>::new());
    collect(sender.send_request(request).await.unwrap()).await
}

pub(crate) async fn http3(port: u16, ca: &TestCa, path: &str, headers: Headers<'_>) -> Response<Vec<u8>> {
    let config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(ca.client(&[b"h3"])).unwrap()));
    let loopback = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let endpoint = quinn::Endpoint::client(loopback(0)).unwrap();
    let quic = endpoint.connect_with(config, loopback(port), HOST).unwrap().await.unwrap();
    let (mut driver, mut sender) = h3::client::new(h3_quinn::Connection::new(quic)).await.unwrap();
    tokio::spawn(async move { driver.wait_idle().await });
    let mut stream =
        sender.send_request(request(&format!("https://{HOST}{path}"), headers, ())).await.unwrap();
    stream.finish().await.unwrap();
    let response = stream.recv_response().await.unwrap();
    let mut body = Vec::new();
    while let Some(mut data) = stream.recv_data().await.unwrap() {
        body.extend(data.copy_to_bytes(data.remaining()));
    }
    response.map(|()| body)
}

/// Opens a WebSocket with extended CONNECT (RFC 8441) in plaintext, and returns the body of the response.
pub(crate) async fn websocket_over_http2(port: u16) -> String {
    let stream = TokioIo::new(tcp(port).await);
    let (mut sender, connection) = conn::http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    // A first request brings the server's settings.
    let uri = format!("http://{HOST}/");
    collect(sender.send_request(request(&uri, &[], Empty::<Bytes>::new())).await.unwrap()).await;
    let connect = Request::connect(uri).extension(hyper::ext::Protocol::from_static("websocket"));
    let response = sender.send_request(connect.body(Empty::new()).unwrap()).await.unwrap();
    String::from_utf8(collect(response).await.into_body()).unwrap()
}
