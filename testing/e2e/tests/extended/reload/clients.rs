//! Connections that send requests and verify the responses for the whole test.
//!
//! A response shows the version of its route in `x-route`, and its endpoint in the body. Both must have been current at
//! some time between the request and the response.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use portcullis_testkit::wait_for;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::reload::versions::{Aspect, History};
use crate::reload::world::{BACKENDS, Fixture, HOST};

/// The connections' protocol.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Protocol {
    /// Plaintext HTTP/1.1.
    Http1,
    /// HTTP/2 over TLS.
    Http2OverTls,
}

/// The pause between a response and the next request, which leaves CPU time for the reloads.
const PAUSE: Duration = Duration::from_millis(4);
/// The number of failures kept for the report.
const MAX_FAILURES_KEPT: usize = 10;

struct LoadState {
    history: Arc<History>,
    stopped: AtomicBool,
    responses: AtomicUsize,
    failures: Mutex<Vec<String>>,
}

/// Connections under load.
pub(crate) struct Load {
    shared: Arc<LoadState>,
    thread: JoinHandle<()>,
}

struct Response {
    status: u16,
    /// The route's version, from `x-route`.
    route: Option<usize>,
    /// The backend's number, from the body.
    endpoint: Option<usize>,
}

impl Load {
    /// Opens the connections and waits until each has its first response.
    pub(crate) fn start(
        protocol: Protocol,
        connections: usize,
        fixture: &Fixture,
        history: Arc<History>,
    ) -> Load {
        let shared = Arc::new(LoadState {
            history,
            stopped: AtomicBool::new(false),
            responses: AtomicUsize::new(0),
            failures: Mutex::default(),
        });
        let address = match protocol {
            Protocol::Http1 => fixture.http(),
            Protocol::Http2OverTls => fixture.https(),
        };
        let tls = fixture.ca().client(&[b"h2"]);
        let all = Arc::clone(&shared);
        let (opened, first) = std::sync::mpsc::channel();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let tasks: Vec<_> = (0..connections)
                    .map(|_| {
                        tokio::spawn(connection(
                            protocol,
                            address,
                            Arc::clone(&tls),
                            Arc::clone(&all),
                            opened.clone(),
                        ))
                    })
                    .collect();
                drop(opened);
                for task in tasks {
                    task.await.unwrap();
                }
            });
        });
        for _ in 0..connections {
            first.recv().expect("every connection opens");
        }
        Load { shared, thread }
    }

    /// Waits until there have been more than this many correct responses, or a failure.
    pub(crate) fn wait_for_more_than(&self, responses: usize) {
        wait_for(&format!("the clients have over {responses} responses"), || {
            let has_failed = !self.shared.failures.lock().unwrap().is_empty();
            has_failed || self.shared.responses.load(Ordering::Relaxed) > responses
        });
    }

    /// Stops the load, and returns the first wrong or missing responses.
    pub(crate) fn stop(self) -> Vec<String> {
        self.shared.stopped.store(true, Ordering::Relaxed);
        self.thread.join().unwrap();
        std::mem::take(&mut *self.shared.failures.lock().unwrap())
    }
}

/// Sends requests on one connection until the load stops. Signals `opened` after the first response.
async fn connection(
    protocol: Protocol,
    address: SocketAddr,
    tls: Arc<ClientConfig>,
    shared: Arc<LoadState>,
    opened: std::sync::mpsc::Sender<()>,
) {
    let end = match protocol {
        Protocol::Http1 => http1(address, &shared, &opened).await,
        Protocol::Http2OverTls => http2(address, tls, &shared, &opened).await,
    };
    if let Err(cause) = end {
        shared.fail(format!("a connection ended: {cause}"));
    }
}

impl LoadState {
    fn fail(&self, what: String) {
        let mut failures = self.failures.lock().unwrap();
        if failures.len() < MAX_FAILURES_KEPT {
            failures.push(what);
        }
    }

    fn check(&self, response: &Response, sent_at: Instant) {
        let received_at = Instant::now();
        let route = |version: usize| response.route == Some(version);
        let endpoint = |version: usize| response.endpoint == Some(version % BACKENDS);
        if response.status != 200 {
            self.fail(format!("status {}", response.status));
        } else if let Some(violation) = self.history.violation(Aspect::Route, route, sent_at, received_at) {
            self.fail(violation);
        } else if let Some(violation) =
            self.history.violation(Aspect::Endpoint, endpoint, sent_at, received_at)
        {
            self.fail(violation);
        } else {
            self.responses.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }
}

async fn http1(
    address: SocketAddr,
    shared: &LoadState,
    opened: &std::sync::mpsc::Sender<()>,
) -> io::Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let request = format!("GET / HTTP/1.1\r\nHost: {HOST}\r\n\r\n");
    let mut first = true;
    while !shared.is_stopped() {
        let sent_at = Instant::now();
        stream.write_all(request.as_bytes()).await?;
        let response = read_response(&mut stream).await?;
        shared.check(&response, sent_at);
        if std::mem::take(&mut first) {
            let _ = opened.send(());
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

async fn read_response(stream: &mut TcpStream) -> io::Result<Response> {
    let mut text = Vec::new();
    loop {
        if stream.read_buf(&mut text).await? == 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "closed by the proxy"));
        }
        let seen = String::from_utf8_lossy(&text);
        let Some((head, body)) = seen.split_once("\r\n\r\n") else { continue };
        let value = |name: &str| {
            let mut lines = head.lines().filter_map(|line| line.split_once(':'));
            lines.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim().to_owned())
        };
        let length: usize = value("content-length").and_then(|length| length.parse().ok()).unwrap_or(0);
        if body.len() >= length {
            return Ok(Response {
                status: head.get(9..12).and_then(|code| code.parse().ok()).unwrap_or(0),
                route: value("x-route").and_then(|version| version.parse().ok()),
                endpoint: body.parse().ok(),
            });
        }
    }
}

async fn http2(
    address: SocketAddr,
    tls: Arc<ClientConfig>,
    shared: &LoadState,
    opened: &std::sync::mpsc::Sender<()>,
) -> io::Result<()> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let name = ServerName::try_from(HOST).map_err(io::Error::other)?;
    let stream = TlsConnector::from(tls).connect(name, stream).await?;
    let (mut client, connection) = h2::client::handshake(stream).await.map_err(io::Error::other)?;
    tokio::spawn(connection);
    let mut first = true;
    while !shared.is_stopped() {
        let sent_at = Instant::now();
        client = client.ready().await.map_err(io::Error::other)?;
        let response = get_http2(&mut client).await.map_err(io::Error::other)?;
        shared.check(&response, sent_at);
        if std::mem::take(&mut first) {
            let _ = opened.send(());
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

async fn get_http2(client: &mut h2::client::SendRequest<Bytes>) -> Result<Response, h2::Error> {
    let request = http::Request::get(format!("https://{HOST}/")).body(()).expect("it is a request");
    let (response, _) = client.send_request(request, true)?;
    let response = response.await?;
    let (head, mut body) = response.into_parts();
    let mut text = Vec::new();
    while let Some(part) = body.data().await {
        let part = part?;
        let _ = body.flow_control().release_capacity(part.len());
        text.extend_from_slice(&part);
    }
    let number = |bytes: &[u8]| std::str::from_utf8(bytes).ok()?.parse().ok();
    Ok(Response {
        status: head.status.as_u16(),
        route: head.headers.get("x-route").and_then(|value| number(value.as_bytes())),
        endpoint: number(&text),
    })
}
