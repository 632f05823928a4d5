//! An Envoy with one HTTP listener and echo backends, for tests of what a rule does.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::Response;
use portcullis_model::{
    Action, AuthProtocol, Cluster, ClusterKey, ExternalAuth, Filter, FormatString, Forward, HeaderName,
    Listener, ListenerFilters, Model, Route, Rule, Transport, UpstreamProtocol, WeightedBackend,
};
use portcullis_testkit::model::origin;
use portcullis_testkit::{ListenerBuilder, ports};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::clients::{self, Headers};
use crate::fixture::Fixture;
use crate::models::{add_cluster, backend, bind, key, route};

/// Longer than any response takes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A running Envoy, with the model and the listener that `serve` sends to it.
pub(crate) struct Gateway {
    pub(crate) fixture: Fixture,
    pub(crate) model: Model,
    pub(crate) listener: Listener,
}

impl Gateway {
    /// Its model has the echo backends `app` and `other`. `None` if Envoy is unavailable.
    pub(crate) async fn start() -> Option<Gateway> {
        let listener = ListenerBuilder::new(origin("Gateway", "web"), "web").port(ports::free()).build();
        let (fixture, listener) = (Fixture::start().await?, Arc::unwrap_or_clone(listener));
        let mut gateway = Gateway { fixture, model: Model::default(), listener };
        for name in ["app", "other"] {
            gateway.set_endpoints(name, &[echo(name)]);
        }
        Some(gateway)
    }

    pub(crate) fn set_endpoints(&mut self, backend: &str, addresses: &[SocketAddr]) {
        add_cluster(&mut self.model, Cluster::new(cluster(backend), None), addresses);
    }

    /// Gives the listener an ExternalAuth that allows every request.
    pub(crate) fn add_listener_auth(&mut self) {
        self.listener.filters = ListenerFilters::Ask(vec![external_auth()]);
    }

    /// Replaces the listener's routes, and waits until Envoy has them.
    pub(crate) async fn serve(&mut self, routes: Vec<Arc<Route>>) {
        self.listener.routes = routes.into();
        bind(&mut self.model, &Arc::new(self.listener.clone()), Transport::Tcp);
        self.fixture.apply(&self.model).await;
    }

    pub(crate) async fn get(&self, path: &str, headers: Headers<'_>) -> Response<Vec<u8>> {
        clients::http1(clients::tcp(self.listener.port).await, path, headers).await
    }

    /// Repeats a request until its response is as expected. Envoy acknowledges Secrets and endpoints before its workers have them.
    pub(crate) async fn eventually(&self, path: &str, is_expected: impl Fn(&Response<Vec<u8>>) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let response = self.get(path, &[]).await;
            if is_expected(&response) {
                return;
            }
            assert!(Instant::now() < deadline, "{path}: {} {}", response.status(), body(&response));
        }
    }

    /// The statuses of several equal requests.
    pub(crate) async fn statuses(&self, count: usize, path: &str, headers: Headers<'_>) -> Vec<u16> {
        let mut statuses = Vec::new();
        for _ in 0..count {
            statuses.push(self.get(path, headers).await.status().as_u16());
        }
        statuses
    }

    /// Sends a request as it is written. Returns the response's status and head, and the connection after that head.
    pub(crate) async fn send(&self, request: &str) -> (u16, String, tokio::net::TcpStream) {
        let (mut stream, mut head) = (clients::tcp(self.listener.port).await, String::new());
        stream.write_all(request.as_bytes()).await.unwrap();
        while !head.ends_with("\r\n\r\n") {
            head.push(timeout(TIMEOUT, stream.read_u8()).await.expect(request).unwrap().into());
        }
        (head.split(' ').nth(1).unwrap().parse().unwrap(), head, stream)
    }
}

/// Responds with the request's head as the body, and with its own name in `x-backend`. The status is 200, or the number
/// that follows `/status/` in the path.
pub(crate) fn echo(name: &'static str) -> SocketAddr {
    portcullis_testkit::backend::spawn(move |mut stream: TcpStream| {
        let mut reader = BufReader::new(&stream);
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head = lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
        let length = field(&head, "content-length").map_or(0, |length| length.parse().unwrap());
        let _ = reader.read_exact(&mut vec![0; length]);
        let status = head.split_once("/status/").map_or("200", |(_, rest)| &rest[..3]);
        let fields =
            format!("x-backend: {name}\r\nset-cookie: own=1; Max-Age=5\r\ncontent-length: {}", head.len());
        let _ = write!(stream, "HTTP/1.1 {status} -\r\n{fields}\r\nconnection: close\r\n\r\n{head}");
    })
}

fn field<'h>(head: &'h str, name: &str) -> Option<&'h str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// A request header as the echo backend received it.
pub(crate) fn received<'r>(response: &'r Response<Vec<u8>>, name: &str) -> Option<&'r str> {
    field(body(response), name)
}

pub(crate) fn body(response: &Response<Vec<u8>>) -> &str {
    std::str::from_utf8(response.body()).unwrap()
}

/// All values of a response header.
pub(crate) fn values<'r>(response: &'r Response<Vec<u8>>, name: &str) -> Vec<&'r str> {
    response.headers().get_all(name).iter().map(|value| value.to_str().unwrap()).collect()
}

pub(crate) fn cluster(backend: &str) -> ClusterKey {
    key(backend, UpstreamProtocol::Http1)
}

/// An ExternalAuth whose service is the echo backend `other`.
pub(crate) fn external_auth() -> ExternalAuth {
    ExternalAuth {
        origin: origin("Service", "other"),
        port: Some(80),
        cluster: cluster("other"),
        protocol: AuthProtocol::Http { path_prefix: "".into(), response_headers: Vec::new() },
        request_headers: Vec::new(),
        body_limit: 0,
        options: None,
    }
}

/// A route that forwards a path prefix to `app`.
pub(crate) fn filtered(prefix: &str, filters: Vec<Filter>) -> Arc<Route> {
    route(prefix, filters, &cluster("app"))
}

/// The same without filters, after `change`.
pub(crate) fn edited(prefix: &str, change: impl FnOnce(&mut Rule)) -> Arc<Route> {
    let mut route = filtered(prefix, Vec::new());
    change(Arc::make_mut(Arc::make_mut(&mut route).rules.first_mut().unwrap()));
    route
}

/// Forwards in equal shares to these backends, each with its own filters.
pub(crate) fn split<const N: usize>(backends: [(&str, Vec<Filter>); N]) -> Action {
    let backends = backends.map(|(name, filters)| WeightedBackend { filters, ..backend(&cluster(name)) });
    Action::Forward(Forward { backends: backends.into() })
}

/// Enough extra routes that the virtual host is translated to an Envoy match tree instead of a route list.
pub(crate) fn padding() -> Vec<Arc<Route>> {
    (0..40).map(|number| filtered(&format!("/padding/{number}"), Vec::new())).collect()
}

pub(crate) fn name(text: &str) -> HeaderName {
    HeaderName::new(text).unwrap()
}

pub(crate) fn format(text: &str) -> FormatString {
    FormatString::new(text).unwrap()
}
