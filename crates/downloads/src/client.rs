//! An HTTP/1.1 client for downloads, with one connection for each request.
//!
//! The URLs come from policies that tenants write, so they must not be a way to reach internal addresses (SSRF). The
//! client may connect only to the addresses that a backend could have. It resolves each name itself, checks the
//! addresses, and connects to exactly those, also after a redirect. So neither a DNS record nor a redirect can lead it
//! elsewhere.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, HOST, LOCATION, USER_AGENT};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper_util::rt::TokioIo;
use portcullis_model::UpstreamScope;
use portcullis_store::ServerTrust;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use url::{Position, Url};

use crate::error::DownloadError;
use crate::limits::{CONNECT_TIMEOUT, MAX_REDIRECTS};
use crate::{retry_after, tls};

/// An HTTP client: where it may connect to, and whom it trusts.
pub struct Client<'a> {
    /// The addresses that the client may connect to.
    pub scope: &'a UpstreamScope,
    /// How the client verifies HTTPS servers.
    pub trust: &'a ServerTrust,
}

/// A GET request.
pub(crate) struct GetRequest {
    pub(crate) url: Url,
    pub(crate) accept: &'static str,
    /// The credentials. They are sent only to the origin of `url`, and not to any other origin that it redirects to.
    pub(crate) authorization: Option<HeaderValue>,
    /// The size limit of the response's body.
    pub(crate) max_bytes: usize,
}

impl GetRequest {
    /// A request without credentials, for any media type.
    pub(crate) fn new(url: &str, max_bytes: usize) -> Result<GetRequest, DownloadError> {
        let url = Url::parse(url).map_err(|_| DownloadError::InvalidUrl)?;
        Ok(GetRequest { url, accept: "*/*", authorization: None, max_bytes })
    }

    /// The HTTP request to send to `url`, which is this request's own URL or the target of a redirect.
    fn to_http(&self, url: &Url) -> Result<Request<Bytes>, DownloadError> {
        let mut request = Request::builder()
            .header(USER_AGENT, concat!("portcullis/", env!("CARGO_PKG_VERSION")))
            .header(ACCEPT, self.accept);
        if let Some(authorization) = &self.authorization
            && url.origin() == self.url.origin()
        {
            request = request.header(AUTHORIZATION, authorization);
        }
        request.body(Bytes::new()).map_err(|_| DownloadError::InvalidUrl)
    }
}

impl Client<'_> {
    /// Sends a request, following redirects, and returns the body. Any final status but 200 is an error.
    pub(crate) async fn get(&self, request: &GetRequest) -> Result<Vec<u8>, DownloadError> {
        let (_, response) = self.send(request).await?;
        body_of_ok(response)
    }

    /// Sends a request, following redirects. Returns the last URL and its response, whose body is read only if the status
    /// is 200.
    pub(crate) async fn send(&self, request: &GetRequest) -> Result<(Url, Response<Vec<u8>>), DownloadError> {
        let mut url = request.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let limit = |status| (status == StatusCode::OK).then_some(request.max_bytes);
            let response = self.send_once(&url, request.to_http(&url)?, limit).await?;
            let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
            match location {
                Some(location) if response.status().is_redirection() => {
                    url = resolve_reference(&url, location)?;
                }
                _ => return Ok((url, response)),
            }
        }
        Err(DownloadError::TooManyRedirects)
    }

    /// Sends a request to `url`, which replaces the request's URI and `Host`. It follows no redirect and sets no
    /// deadline.
    ///
    /// `max_body_bytes` is called with the response's status, and returns the size limit for its body. If it returns
    /// `None`, the body is not read.
    ///
    /// # Errors
    /// If the address is blocked, the connection or the request fails, or the body is too large.
    pub async fn send_once(
        &self,
        url: &Url,
        request: Request<Bytes>,
        max_body_bytes: impl Fn(StatusCode) -> Option<usize>,
    ) -> Result<Response<Vec<u8>>, DownloadError> {
        let (Some(host), Some(port), "http" | "https") =
            (url.host_str(), url.port_or_known_default(), url.scheme())
        else {
            return Err(DownloadError::InvalidUrl);
        };
        // An IPv6 address has brackets in a URL.
        let host = host.trim_matches(['[', ']']);

        let message = with_target_and_host(request, url)?;
        let stream = self.connect(host, port).await?;
        if url.scheme() == "http" {
            return exchange(stream, message, max_body_bytes).await;
        }

        let name = ServerName::try_from(host.to_owned()).map_err(|_| DownloadError::InvalidUrl)?;
        let config =
            tls::config(self.trust).map_err(|error| DownloadError::Handshake(io::Error::other(error)))?;
        let stream =
            TlsConnector::from(config).connect(name, stream).await.map_err(DownloadError::Handshake)?;
        exchange(stream, message, max_body_bytes).await
    }

    /// Tries each address of `host` that the scope allows, and returns the first connection that succeeds.
    async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, DownloadError> {
        let addresses = portcullis_dns::lookup_host(host, port).await.map_err(DownloadError::Dns)?;
        let (allowed, blocked): (Vec<SocketAddr>, Vec<_>) =
            addresses.into_iter().partition(|address| self.scope.admits(address.ip()));

        // If no address is allowed, the loop below does nothing, and this is the error. The lowest address is named, so
        // that the message does not depend on the order of the DNS records.
        let mut error = match blocked.iter().map(SocketAddr::ip).min() {
            Some(address) => DownloadError::Blocked(address),
            None => DownloadError::Dns(io::ErrorKind::NotFound.into()),
        };
        for address in allowed {
            let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
            match connected.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                Ok(stream) => return Ok(stream),
                Err(cause) => error = DownloadError::Connect(cause),
            }
        }
        Err(error)
    }
}

/// Gives a request the target and the `Host` of `url`.
fn with_target_and_host(
    mut request: Request<Bytes>,
    url: &Url,
) -> Result<Request<Full<Bytes>>, DownloadError> {
    let target = url[Position::BeforePath..Position::AfterQuery].parse();
    let host = url[Position::BeforeHost..Position::AfterPort].parse();
    *request.uri_mut() = target.map_err(|_| DownloadError::InvalidUrl)?;
    request.headers_mut().insert(HOST, host.map_err(|_| DownloadError::InvalidUrl)?);
    Ok(request.map(Full::new))
}

/// The body of a response if its status is 200. Any other status is an error, with the response's `Retry-After`.
pub(crate) fn body_of_ok(response: Response<Vec<u8>>) -> Result<Vec<u8>, DownloadError> {
    match (response.status(), retry_after(response.headers())) {
        (StatusCode::OK, _) => Ok(response.into_body()),
        (status, Some(delay)) => Err(DownloadError::RetryAfter(status, delay)),
        (status, None) => Err(DownloadError::Status(status)),
    }
}

/// Resolves a URL that the server at `base` has sent, such as a redirect's `Location`. Fails if it leads from HTTPS to
/// HTTP.
pub(crate) fn resolve_reference(base: &Url, reference: &str) -> Result<Url, DownloadError> {
    let url = base.join(reference).map_err(|_| DownloadError::InvalidUrl)?;
    if base.scheme() == "https" && url.scheme() == "http" { Err(DownloadError::Downgrade) } else { Ok(url) }
}

/// Sends one request on a new connection, which is closed afterwards.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
    max_body_bytes: impl Fn(StatusCode) -> Option<usize>,
) -> Result<Response<Vec<u8>>, DownloadError> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let mut response = pin!(async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = match max_body_bytes(head.status) {
            Some(max_bytes) => read_body(body, max_bytes).await?,
            None => Vec::new(),
        };
        Ok::<_, DownloadError>(Response::from_parts(head, body))
    });

    // The response makes progress only while the connection is polled too.
    tokio::select! {
        response = &mut response => return response,
        // The connection has ended, but the body may still be buffered, so go on waiting for the response. The
        // connection's result is ignored, because any error reaches the response too.
        _ = connection => {}
    }
    response.await
}

/// Reads a whole body. Fails as soon as it is known to exceed `max_bytes`.
async fn read_body(mut body: Incoming, max_bytes: usize) -> Result<Vec<u8>, DownloadError> {
    if body.size_hint().lower() > max_bytes as u64 {
        return Err(DownloadError::TooLarge(max_bytes));
    }
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        // A frame that is not data has trailers.
        let Ok(data) = frame?.into_data() else { continue };
        if bytes.len() + data.len() > max_bytes {
            return Err(DownloadError::TooLarge(max_bytes));
        }
        bytes.extend_from_slice(&data);
    }
    Ok(bytes)
}
