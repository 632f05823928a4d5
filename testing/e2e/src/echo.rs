//! Mock HTTP/1.1 servers, and among them the echo backend, which responds with the request that it received.

use std::io::{Read, Write};

use crate::http::{Connection, Response, joined_header};
use crate::manifests;

/// The response header in which an echo backend names its Service.
pub const BACKEND_HEADER: &str = "x-backend";

/// A request as a server received it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The method.
    pub method: String,
    /// The path and query.
    pub target: String,
    /// The request line and headers.
    pub head: String,
    /// The body, without chunk framing.
    pub body: String,
}

impl Request {
    fn new(head: &str, body: &str) -> Option<Request> {
        let mut words = head.split(' ').map(str::to_owned);
        Some(Request {
            method: words.next()?,
            target: words.next()?,
            head: head.to_owned(),
            body: body.to_owned(),
        })
    }

    /// The values of a header, joined by commas.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<String> {
        joined_header(&self.head, name)
    }
}

/// Starts a server that sends what `respond` returns for each request, such as a [`response`]. Returns its port.
pub fn spawn(respond: impl Fn(&Request) -> String + Send + Sync + 'static) -> u16 {
    let address = portcullis_testkit::backend::spawn(move |socket| {
        let _ = socket.set_nodelay(true);
        serve(socket, &respond);
    });
    address.port()
}

/// Sends what `respond` returns for each request of a connection.
pub fn serve(stream: impl Read + Write, respond: impl Fn(&Request) -> String) {
    let mut connection = Connection::over(stream);
    while let Ok((head, body)) = connection.receive_request() {
        let Some(request) = Request::new(&head, &String::from_utf8_lossy(&body)) else { return };
        let _ = connection.send(respond(&request).as_bytes());
    }
}

/// The bytes of a response. Each line of `headers` ends in CRLF.
#[must_use]
pub fn response(status: u16, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\n{headers}content-length: {}\r\n\r\n{body}", body.len())
}

/// Starts an echo backend, and returns the manifests of its Service, whose port is 80.
#[must_use]
pub fn service(name: &str) -> String {
    let headers = format!("{BACKEND_HEADER}: {name}\r\n");
    let port = spawn(move |request| match &*request.method {
        "HEAD" => response(200, &headers, ""),
        _ => response(200, &headers, &format!("{}\r\n\r\n{}", request.head, request.body)),
    });
    manifests::service(name, port)
}

/// The request that an echo backend received. `None` if the response is not from one.
#[must_use]
pub fn received(response: &Response) -> Option<Request> {
    response.header(BACKEND_HEADER)?;
    let text = response.text();
    let (head, body) = text.split_once("\r\n\r\n")?;
    Request::new(head, body)
}
