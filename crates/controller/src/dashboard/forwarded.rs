//! Serves the dashboard when this process runs Envoy. Envoy then listens on the admin address, and forwards `/ui` and `/tap` to a loopback
//! port of ours.
//!
//! Whether a client may see the dashboard depends on its IP address, but here every connection comes from Envoy. So Envoy puts the real
//! client's address into a header, overwriting any value that the client sent, and we check that address. A local process could connect to
//! our port directly and forge the header. That gains it nothing, because local clients are allowed anyway.

use std::net::{Ipv4Addr, SocketAddr};

use http::Method;
use portcullis_fleet::bootstrap::PEER_HEADER;
use portcullis_http_server::{AdminAccess, Config, Handler, Request, Response, response};
use portcullis_proxy::Limits;
use tokio::net::TcpListener;

use super::{PageHandler, TEXT};
use crate::FatalError;

const NO_TAP: &str =
    "tap needs the native engine, and this gateway runs Envoy; see its access logs instead\n";

/// The port that Envoy forwards to.
pub(crate) struct ForwardedPort {
    listener: TcpListener,
    address: SocketAddr,
}

impl ForwardedPort {
    /// Binds a free port on the loopback address.
    pub(crate) async fn bind() -> Result<Self, FatalError> {
        let to_fatal = |error: std::io::Error| {
            FatalError::new(format!("cannot bind a loopback port for the dashboard: {error}"))
                .hint("use --admin off to run without it")
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(to_fatal)?;
        let address = listener.local_addr().map_err(to_fatal)?;
        Ok(Self { listener, address })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves in the background, for the life of the runtime.
    pub(crate) fn serve(self, access: AdminAccess, pages: PageHandler) {
        let config = Config::admin(Limits::default().accept_pause);
        let handler = ForwardedHandler { access, pages };
        tokio::spawn(portcullis_http_server::serve(
            self.listener,
            config,
            handler,
            std::future::pending::<()>(),
        ));
    }
}

/// Checks whether the client that connected to Envoy may see the page, and then renders the page.
struct ForwardedHandler {
    access: AdminAccess,
    pages: PageHandler,
}

impl Handler for ForwardedHandler {
    async fn handle(&self, request: Request) -> Response {
        let peer = request.head.headers.get(PEER_HEADER).and_then(|peer| peer.to_str().ok()?.parse().ok());
        let Some(remote) = peer else { return response(403, TEXT, "use the admin address\n") };
        let request = Request { remote, ..request };
        if let Err(denied) = self.access.check(&request) {
            return denied.response();
        }

        match (&request.head.method, request.head.uri.path()) {
            (&Method::GET | &Method::HEAD, "/tap") => response(501, TEXT, NO_TAP),
            (&Method::GET | &Method::HEAD, _) => self.pages.handle(request).await,
            _ => response(405, TEXT, "only GET and HEAD\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::Semaphore;

    use super::*;

    fn from_envoy(builder: http::request::Builder) -> Request {
        let (head, ()) = builder.body(()).unwrap().into_parts();
        let remote = (Ipv4Addr::LOCALHOST, 2).into();
        Request { head, body: Vec::new(), body_bytes: 0, trailers: http::HeaderMap::new(), remote }
    }

    #[tokio::test]
    async fn the_access_rule_applies_to_the_peer_of_envoy() {
        let render = Arc::new(|path: &str, query: &str| response(200, TEXT, format!("{path} {query}")));
        let pages = PageHandler { render, render_permit: Arc::new(Semaphore::new(1)) };
        let access = AdminAccess { networks: vec!["10.0.0.0/8".parse().unwrap()], hosts: Vec::new() };
        let handler = ForwardedHandler { access, pages };
        for (peer, method, path, status) in [
            (Some("127.0.0.1:1"), "GET", "/ui/", 200),
            (Some("[::1]:1"), "HEAD", "/ui/", 200),
            (Some("10.1.2.3:1"), "GET", "/ui/", 200),
            (Some("192.0.2.1:1"), "GET", "/ui/", 403),
            (Some("192.0.2.1:1"), "GET", "/tap", 403),
            (Some("localhost"), "GET", "/ui/", 403),
            (None, "GET", "/ui/", 403),
            (Some("127.0.0.1:1"), "GET", "/tap", 501),
            (Some("127.0.0.1:1"), "POST", "/ui/", 405),
        ] {
            let builder = http::Request::builder().method(method).uri(path).header("host", "localhost");
            let builder = peer.iter().fold(builder, |builder, peer| builder.header(PEER_HEADER, *peer));
            assert_eq!(
                handler.handle(from_envoy(builder)).await.status(),
                status,
                "{method} {path} from {peer:?}"
            );
        }
    }
}
