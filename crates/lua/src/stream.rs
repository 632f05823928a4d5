//! What a call of a script reads and changes.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::Value;

use crate::HeaderMap;

/// Which of a script's two functions is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// `envoy_on_request`.
    Request,
    /// `envoy_on_response`.
    Response,
}

impl Phase {
    /// The name of the function.
    #[must_use]
    pub const fn entry_point(self) -> &'static str {
        match self {
            Phase::Request => "envoy_on_request",
            Phase::Response => "envoy_on_response",
        }
    }
}

/// A request or a response, with information about the request and its connection.
pub struct Stream {
    /// The message's headers.
    pub headers: HeaderMap,
    /// The message's body, once all of it has been received.
    pub body: Option<Body>,
    /// Information about the request and its connection.
    pub info: Rc<StreamInfo>,
}

/// A whole body.
#[derive(Debug, Default)]
pub struct Body {
    /// The body's bytes, possibly none.
    pub data: Bytes,
    /// Whether the script has replaced the bytes.
    pub is_replaced: bool,
    /// The trailers that follow the body.
    pub trailers: Option<HeaderMap>,
}

/// The information that a script gets from `streamInfo()` and `connection()`.
pub struct StreamInfo {
    /// `HTTP/1.0`, `HTTP/1.1`, `HTTP/2` or `HTTP/3`.
    pub protocol: &'static str,
    /// The name of the route rule that matched the request.
    pub route_name: Arc<str>,
    /// The SNI of the TLS handshake.
    pub server_name: Option<Arc<str>>,
    /// The client's address, which may come from a header.
    pub client_address: SocketAddr,
    /// The address of the connection's peer.
    pub peer_address: SocketAddr,
    /// Whether the connection has TLS.
    pub is_tls: bool,
    /// Whether the client presented a certificate.
    pub is_mutual_tls: bool,
    /// The request's dynamic metadata.
    pub metadata: Box<dyn Metadata>,
}

/// A request's dynamic metadata: JSON objects by namespace.
pub trait Metadata {
    /// The object of one namespace.
    fn namespace(&self, namespace: &str) -> Option<Value>;

    /// The object of all namespaces.
    fn all(&self) -> Value;

    /// Sets a key of a namespace.
    fn insert(&self, namespace: &str, key: &str, value: Value);
}

/// The arguments of `respond()`.
#[derive(Debug, PartialEq, Eq)]
pub struct Reply {
    /// The status, from 200 to 599.
    pub status: u16,
    /// The headers, including `:status`.
    pub headers: HeaderMap,
    /// The body, which may be empty.
    pub body: Bytes,
}
