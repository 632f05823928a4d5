//! The description of a case: a configuration, and how far its clients and servers go before they stall.

use std::net::SocketAddr;
use std::sync::LazyLock;

use portcullis_model::{Filter, Rule};

use crate::support::Gateway;

/// The host of all requests, and the name in the certificate of the proxy and the servers.
pub(crate) const HOST: &str = "a.test";

/// The requests of a case in which each takes a few KiB. Together they take much more than the spare buffers.
const MANY_REQUESTS: usize = 120;
/// The requests of a case in which each takes at least 64 KiB.
pub(crate) const FEW_REQUESTS: usize = 16;
/// The requests of a case in which each has a TLS connection. That is larger, and slow to open in a debug build.
const TLS_REQUESTS: usize = 48;

/// Headers of 56 KB together. Their values differ, so that HPACK cannot index them.
static PADDING: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
    (1000..1200).map(|number| (format!("x-pad-{number}"), format!("{number}0").repeat(54))).collect()
});

/// The protocol of a client or a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http1,
    Http1Tls,
    /// With prior knowledge.
    Http2,
    Http2Tls,
    /// Only for clients.
    Http3,
    Udp,
}

impl Protocol {
    pub(crate) fn is_tls(self) -> bool {
        matches!(self, Protocol::Http1Tls | Protocol::Http2Tls | Protocol::Http3)
    }

    pub(crate) fn is_http2(self) -> bool {
        matches!(self, Protocol::Http2 | Protocol::Http2Tls)
    }
}

/// The kind of the listener. Through an L4 listener, clients and servers speak HTTP/1 with each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listener {
    Http,
    Tcp,
    TlsPassthrough,
    TlsTerminate,
    Udp,
}

/// What is sent after a head. Lengths are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Body {
    None,
    /// A complete body with a Content-Length.
    Whole(usize),
    /// The start of a body of unknown length.
    Start(usize),
    /// As much as the recipient accepts of a body with a huge Content-Length.
    Endless,
}

/// A request or a response.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Body,
}

impl Message {
    pub(crate) fn new(body: Body) -> Message {
        Message { headers: Vec::new(), body }
    }

    pub(crate) fn header(mut self, name: &str, value: &str) -> Message {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Fills the head nearly to the limits of its size and of its number of fields.
    pub(crate) fn large_head(mut self) -> Message {
        self.headers.extend_from_slice(&PADDING);
        self
    }
}

/// What a server does once it has a request's head.
#[derive(Clone, Debug)]
pub(crate) enum Behavior {
    /// Neither reads nor responds.
    Hang,
    /// Reads the body, and never responds.
    ReadAndHang,
    /// Responds with this status, and does not read the body. With 101 it accepts a WebSocket.
    Respond(u16, Message),
    /// Replies to the start of a gRPC call with this message, and then hangs.
    GrpcReply(&'static [u8]),
}

#[derive(Clone, Debug)]
pub(crate) struct Server {
    pub(crate) protocol: Protocol,
    pub(crate) behavior: Behavior,
}

/// The event which shows that a request has come as far as it will.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeldAt {
    /// The client has sent it, and no server will see it.
    Proxy,
    /// The backend has its head.
    Backend,
    /// The service of a filter has its head.
    Service,
    /// The client has the response's head, and does not read the body.
    UnreadResponse,
    /// The client has the response's head, and reads all that follows.
    ReadResponse,
}

impl HeldAt {
    pub(crate) fn has_response(self) -> bool {
        matches!(self, HeldAt::UnreadResponse | HeldAt::ReadResponse)
    }
}

/// A number of equal requests, all held in the same state.
#[derive(Clone)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) requests: usize,
    pub(crate) held_at: HeldAt,

    pub(crate) client: Protocol,
    /// Whether all requests share one HTTP/2 or HTTP/3 connection.
    pub(crate) is_multiplexed: bool,
    pub(crate) is_websocket: bool,
    pub(crate) target: String,
    pub(crate) request: Message,
    /// Completes the request with what only the running proxy can provide.
    pub(crate) prepare: fn(&mut Case, SocketAddr),
    /// A header line that an HTTP/1 response must have, to show that a filter has acted.
    pub(crate) expected_header: Option<String>,

    pub(crate) listener: Listener,
    pub(crate) filters: Vec<Filter>,
    pub(crate) edit_rule: fn(&mut Rule),
    pub(crate) edit_gateway: fn(Gateway) -> Gateway,

    pub(crate) backend: Server,
    /// The server that filters call, as [`HTTP_SERVICE`] or [`GRPC_SERVICE`].
    pub(crate) service: Server,

    /// Whether most of the memory comes from C's `malloc`, which a Rust allocator does not see. Resident memory
    /// then counts too.
    pub(crate) uses_malloc: bool,
    /// Whether the permits are for the most that a request may hold, of which it holds little in this state.
    pub(crate) is_granted_in_advance: bool,
    /// Whether permits are held after the clients have left, until the configuration is removed.
    pub(crate) outlives_clients: bool,
}

/// The backend name of the service if it speaks HTTP/1.
pub(crate) const HTTP_SERVICE: &str = "service";
/// The backend name of the service if it speaks HTTP/2.
pub(crate) const GRPC_SERVICE: &str = "service-h2c";

impl Case {
    /// Small HTTP/1 requests that wait for a hanging HTTP/1 backend.
    pub(crate) fn new(name: impl Into<String>) -> Case {
        let hanging = Server { protocol: Protocol::Http1, behavior: Behavior::Hang };
        Case {
            name: name.into(),
            requests: MANY_REQUESTS,
            held_at: HeldAt::Backend,
            client: Protocol::Http1,
            is_multiplexed: false,
            is_websocket: false,
            target: "/".to_owned(),
            request: Message::new(Body::None),
            prepare: |_, _| {},
            expected_header: None,
            listener: Listener::Http,
            filters: Vec::new(),
            edit_rule: |_| {},
            edit_gateway: |gateway| gateway,
            backend: hanging.clone(),
            service: hanging,
            uses_malloc: false,
            is_granted_in_advance: false,
            outlives_clients: false,
        }
    }

    /// Sets the protocols of the clients and of the backend.
    pub(crate) fn over(mut self, client: Protocol, backend: Protocol) -> Case {
        self.client = client;
        self.backend.protocol = backend;
        if client == Protocol::Http3 {
            self.requests = FEW_REQUESTS;
        } else if client.is_tls() || backend.is_tls() {
            self.requests = TLS_REQUESTS;
        }
        self
    }

    /// All requests share one connection of this protocol.
    pub(crate) fn multiplexed(self, client: Protocol) -> Case {
        Case { client, is_multiplexed: true, ..self }
    }

    /// Appends the name of a state to the case's name.
    pub(crate) fn named(mut self, state: &str) -> Case {
        self.name = format!("{}, {state}", self.name);
        self
    }

    pub(crate) fn header(mut self, name: &str, value: &str) -> Case {
        self.request = self.request.header(name, value);
        self
    }

    pub(crate) fn large_head(self) -> Case {
        let request = self.request.clone().large_head();
        Case { requests: FEW_REQUESTS, request, ..self }.named("large head")
    }

    /// The clients send this body.
    pub(crate) fn upload(mut self, body: Body) -> Case {
        self.request.body = body;
        Case { requests: FEW_REQUESTS, ..self }
    }

    /// The backend responds, and the clients read no more than the head.
    pub(crate) fn unread_response(self, response: Message) -> Case {
        Case { requests: FEW_REQUESTS, held_at: HeldAt::UnreadResponse, ..self }.responding(200, response)
    }

    pub(crate) fn responding(mut self, status: u16, response: Message) -> Case {
        self.backend.behavior = Behavior::Respond(status, response);
        self
    }

    /// The requests wait for a service that does this.
    pub(crate) fn waiting_for(self, protocol: Protocol, behavior: Behavior) -> Case {
        Case { held_at: HeldAt::Service, service: Server { protocol, behavior }, ..self }
    }
}
