//! An HTTP/3 client that follows RFC 9114 §5.2: after GOAWAY it reconnects and resends unprocessed requests.

use std::future::poll_fn;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use h3::client::{RequestStream, SendRequest};
use h3::error::{Code, StreamError};
use http::Request;
use portcullis_e2e::TestCa;
use quinn::Endpoint;
use quinn::crypto::rustls::QuicClientConfig;
use tokio::runtime::Runtime;

/// The timeout for any operation.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The server name.
pub(crate) const HOST: &str = "edge.test";

type Stream = RequestStream<h3_quinn::BidiStream<Bytes>, Bytes>;

/// A client that connects on demand.
pub(crate) struct Client {
    runtime: Runtime,
    config: quinn::ClientConfig,
    server: SocketAddr,
    connected: Option<Http3Connection>,
    /// How many GOAWAYs it received.
    pub(crate) goaways: usize,
}

struct Http3Connection {
    endpoint: Endpoint,
    requests: SendRequest<h3_quinn::OpenStreams, Bytes>,
}

/// Why a request has no response.
pub(crate) enum RequestError {
    /// It was not processed, and may be resent on another connection.
    Retryable,
    Failed(String),
}

impl From<StreamError> for RequestError {
    fn from(error: StreamError) -> RequestError {
        match error {
            StreamError::RemoteClosing { .. } => RequestError::Retryable,
            StreamError::RemoteTerminate { code, .. } if code == Code::H3_REQUEST_REJECTED => {
                RequestError::Retryable
            }
            other => RequestError::Failed(format!("{other:?}")),
        }
    }
}

impl Client {
    pub(crate) fn new(server: SocketAddr, ca: &TestCa) -> Client {
        let tls = QuicClientConfig::try_from(ca.client(&[b"h3"])).unwrap();
        let mut config = quinn::ClientConfig::new(Arc::new(tls));
        let mut transport = quinn::TransportConfig::default();
        transport.max_idle_timeout(Some(TIMEOUT.try_into().unwrap()));
        transport.keep_alive_interval(Some(Duration::from_millis(50)));
        config.transport_config(Arc::new(transport));
        // A worker thread keeps connections alive between requests.
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        Client { runtime, config, server, connected: None, goaways: 0 }
    }

    fn connect(&mut self) -> Result<(), String> {
        let connecting = async {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).map_err(|error| error.to_string())?;
            let runtime = Arc::new(quinn::TokioRuntime);
            let endpoint = Endpoint::new(Default::default(), None, socket, runtime).unwrap();
            let connecting = endpoint.connect_with(self.config.clone(), self.server, HOST).unwrap();
            let quic = connecting.await.map_err(|error| format!("connecting: {error}"))?;
            let connection = h3::client::new(h3_quinn::Connection::new(quic)).await;
            let (mut driver, requests) = connection.map_err(|error| format!("beginning: {error}"))?;
            tokio::spawn(async move { poll_fn(|cx| driver.poll_close(cx)).await });
            Ok::<_, String>(Http3Connection { endpoint, requests })
        };
        let connected = self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, connecting).await });
        self.connected = Some(connected.map_err(|_| "connecting takes too long")??);
        Ok(())
    }

    /// Sends a request head, reconnecting if the connection accepts no more requests.
    pub(crate) fn start_request(&mut self, method: &str, path: &str) -> Result<Stream, String> {
        loop {
            if self.connected.is_none() {
                self.connect()?;
            }
            let Some(connected) = &mut self.connected else { continue };
            let request = Request::builder().method(method).uri(format!("https://{HOST}{path}")).body(());
            match self.runtime.block_on(connected.requests.send_request(request.unwrap())).map_err(Into::into)
            {
                Ok(stream) => return Ok(stream),
                Err(RequestError::Retryable) => self.handle_goaway(),
                Err(RequestError::Failed(error)) => return Err(format!("asking: {error}")),
            }
        }
    }

    pub(crate) fn send(&self, stream: &mut Stream, part: &'static [u8]) {
        self.runtime.block_on(stream.send_data(Bytes::from_static(part))).unwrap();
    }

    /// Finishes the request and returns the response status.
    pub(crate) fn finish(&self, stream: &mut Stream) -> Result<u16, RequestError> {
        self.runtime.block_on(async {
            let responded = async {
                stream.finish().await?;
                Ok(stream.recv_response().await?.status().as_u16())
            };
            let timed_out = |_| Err(RequestError::Failed("the response timed out".to_owned()));
            tokio::time::timeout(TIMEOUT, responded).await.unwrap_or_else(timed_out)
        })
    }

    /// The next part of the response body; `None` at its end.
    pub(crate) fn receive(&self, stream: &mut Stream) -> Result<Option<Vec<u8>>, String> {
        self.runtime.block_on(async {
            let part = tokio::time::timeout(TIMEOUT, stream.recv_data()).await;
            let part =
                part.map_err(|_| "a body takes too long")?.map_err(|error| format!("body: {error:?}"))?;
            Ok(part.map(|mut part| part.copy_to_bytes(part.remaining()).to_vec()))
        })
    }

    /// The rest of the body.
    pub(crate) fn rest(&self, stream: &mut Stream) -> Result<Vec<u8>, String> {
        let mut body = Vec::new();
        while let Some(part) = self.receive(stream)? {
            body.extend(part);
        }
        Ok(body)
    }

    /// Sends a GET request, retrying after a GOAWAY.
    pub(crate) fn get(&mut self, path: &str) -> Result<(u16, Vec<u8>), String> {
        loop {
            let mut stream = self.start_request("GET", path)?;
            match self.finish(&mut stream) {
                Ok(status) => return Ok((status, self.rest(&mut stream)?)),
                Err(RequestError::Retryable) => self.handle_goaway(),
                Err(RequestError::Failed(error)) => return Err(format!("answer: {error}")),
            }
        }
    }

    /// Migrates the connection to another local port.
    pub(crate) fn rebind(&self) {
        let _entered = self.runtime.enter();
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        self.connected.as_ref().unwrap().endpoint.rebind(socket).unwrap();
    }

    /// Closes the connection.
    pub(crate) fn close(&mut self) {
        if let Some(Http3Connection { endpoint, requests }) = self.connected.take() {
            drop(requests);
            // 0x100 is H3_NO_ERROR.
            endpoint.close(quinn::VarInt::from_u32(0x100), b"");
        }
    }

    fn handle_goaway(&mut self) {
        self.goaways += 1;
        self.connected = None;
    }
}
