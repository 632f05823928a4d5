//! A backend that responds with the head of each request, and a client that sends HTTP/1 exactly as written.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{ClientOptions, Cluster, Listener, Model, Transport, UpstreamProtocol};
use portcullis_testkit::model::origin;
use portcullis_testkit::{ListenerBuilder, backend, ports};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use crate::clients::{self, HOST};
use crate::models::{add_cluster, bind, key, route};

/// Longer than any successful operation takes, and shorter than the default timeouts.
const TIMEOUT: Duration = Duration::from_secs(9);

/// Starts the backend. It does not respond to `/silent`, and declines WebSockets with 426.
pub(crate) fn start() -> SocketAddr {
    backend::spawn(|stream| {
        let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
        loop {
            let head: Vec<String> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
            let Some(first) = head.first() else { return };
            if !first.contains("/silent") {
                let body = head.join("\r\n");
                let fields = format!("X-Backend: echo\r\nx-secret-id: 1\r\ncontent-length: {}", body.len());
                let status = if body.contains("upgrade: websocket") { 426 } else { 200 };
                let _ =
                    (&stream).write_all(format!("HTTP/1.1 {status} -\r\n{fields}\r\n\r\n{body}").as_bytes());
            }
        }
    })
}

/// A model with the cluster of an echo backend, and no listener yet.
pub(crate) fn model() -> Model {
    let mut model = Model::default();
    add_cluster(&mut model, Cluster::new(key("echo", UpstreamProtocol::Http1), None), &[start()]);
    model
}

/// A plaintext listener on a free port that forwards everything to the cluster of [`model`].
pub(crate) fn listener(options: ClientOptions) -> Listener {
    let port = ports::free();
    let routes = vec![route("", Vec::new(), &key("echo", UpstreamProtocol::Http1))];
    let listener = ListenerBuilder::new(origin("Gateway", "web"), &format!("web{port}")).port(port);
    Listener { client: Arc::new(options), ..(*listener.routes(routes).build()).clone() }
}

/// Adds a TCP listener to a model, and returns its port.
pub(crate) fn serve(model: &mut Model, listener: Listener) -> u16 {
    let listener = Arc::new(listener);
    bind(model, &listener, Transport::Tcp);
    listener.port
}

/// Adds a [`listener`] whose options are the defaults after `edit`, and returns its port.
pub(crate) fn serve_with(model: &mut Model, edit: impl FnOnce(&mut ClientOptions)) -> u16 {
    let mut options = ClientOptions::default();
    edit(&mut options);
    serve(model, listener(options))
}

/// A response as received. It is empty, with the status 0, if the connection was closed instead.
#[derive(Debug, Default)]
pub(crate) struct RawResponse {
    pub(crate) head: String,
    pub(crate) body: String,
}

impl RawResponse {
    pub(crate) fn status(&self) -> u16 {
        self.head.split(' ').nth(1).map_or(0, |status| status.parse().unwrap())
    }

    /// A header of the response.
    pub(crate) fn header(&self, name: &str) -> Option<String> {
        field(&self.head, name)
    }

    /// A header of the request that the backend got.
    pub(crate) fn forwarded(&self, name: &str) -> Option<String> {
        field(&self.body, name)
    }
}

/// The values of a field, joined by commas. The name is compared with its case.
fn field(head: &str, name: &str) -> Option<String> {
    let values = head.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    values.map(|value| value.trim().to_owned()).reduce(|all, value| format!("{all},{value}"))
}

/// A GET request. Each of `fields` ends with CRLF.
pub(crate) fn request(path: &str, fields: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: {HOST}\r\n{fields}\r\n")
}

/// Sends a [`request`] on a new connection.
pub(crate) async fn get(port: u16, path: &str, fields: &str) -> RawResponse {
    exchange(&mut clients::tcp(port).await, &request(path, fields)).await
}

/// Sends some text and reads one response.
pub(crate) async fn exchange(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), text: &str) -> RawResponse {
    let exchange = async {
        stream.write_all(text.as_bytes()).await?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await?.into());
        }
        let length =
            field(&head.to_lowercase(), "content-length").map_or(0, |length| length.parse().unwrap());
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await?;
        std::io::Result::Ok(RawResponse { head, body: String::from_utf8_lossy(&body).into_owned() })
    };
    timeout(TIMEOUT, exchange).await.expect("neither a response nor a close").unwrap_or_default()
}

/// Repeats a check until it holds, for changes that Envoy's workers apply after it has acknowledged them.
pub(crate) async fn eventually(what: &str, check: impl AsyncFn() -> bool) {
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    let poll = async {
        while !check().await {
            ticks.tick().await;
        }
    };
    timeout(TIMEOUT * 2, poll).await.unwrap_or_else(|_| panic!("timed out waiting until {what}"));
}
