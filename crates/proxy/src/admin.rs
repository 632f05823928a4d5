//! The admin endpoint, for metrics, health probes and debugging. It runs on a thread that serves no traffic.
//!
//! - The *public* pages are `/metrics`, `/traffic`, `/endpoints`, `/mesh`, `/readyz` and `/livez`.
//! - The *private* pages are `/tap` and `/tap/waiting`, which show single requests, and the dashboard at `/ui/`. They
//!   respond only to clients that [`AdminAccess`](crate::AdminAccess) admits.

mod compression;
mod tap;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use http::header::{CONTENT_ENCODING, LOCATION};
use http::request::Parts;
use http::{HeaderValue, Method};
use portcullis_http_server::{
    Body, Config, Request, Response, StreamingHandler, StreamingResponse, response,
};
use portcullis_io::Operation;
use portcullis_model::Exposition;

use tokio::net::TcpListener;
use tokio::sync::oneshot;

use crate::inherited::InheritedFds;
use crate::listen::dual_stack::{bind_dual_stack, with_ipv4_fallback};
use crate::shared::{Phase, ProxyState};
use crate::start_error::StartError;
use crate::telemetry::{endpoints, metrics, report};

/// The bound admin address.
pub(crate) struct AdminSocket {
    listener: std::net::TcpListener,
    local: SocketAddr,
}

impl AdminSocket {
    pub(crate) fn local(&self) -> SocketAddr {
        self.local
    }

    /// Duplicates the socket's descriptor, to hand it to the new process in a zero-downtime restart.
    pub(crate) fn try_clone(&self) -> io::Result<std::net::TcpListener> {
        self.listener.try_clone()
    }
}

/// Binds the admin address, unless a socket for it was inherited from systemd or the previous process.
pub(crate) fn bind(address: SocketAddr, inherited: &mut InheritedFds) -> Result<AdminSocket, StartError> {
    let inherited_listener = inherited.take(with_ipv4_fallback(address)).pop();
    open(address, inherited_listener).map_err(|error| StartError::Admin(address, error))
}

fn open(address: SocketAddr, inherited: Option<std::net::TcpListener>) -> io::Result<AdminSocket> {
    let listener = match inherited {
        Some(listener) => listener,
        None => bind_dual_stack(address)?,
    };
    listener.set_nonblocking(true)?;
    let local = listener.local_addr()?;
    Ok(AdminSocket { listener, local })
}

/// Serves until `closing` completes.
pub(crate) async fn serve(socket: AdminSocket, shared: Arc<ProxyState>, closing: oneshot::Receiver<()>) {
    let listener = match TcpListener::from_std(socket.listener) {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(%error, "cannot serve the admin endpoint"),
    };
    let config = Config::admin(shared.options.limits.accept_pause);
    portcullis_http_server::serve(listener, config, AdminHandler(shared), closing).await;
}

struct AdminHandler(Arc<ProxyState>);

impl StreamingHandler for AdminHandler {
    async fn respond(&self, request: Request) -> StreamingResponse {
        let path = request.head.uri.path();
        if path == "/" && self.0.ui.get().is_some() {
            let mut redirect = response(302, TEXT, "the dashboard is at /ui/\n");
            redirect.headers_mut().insert(LOCATION, HeaderValue::from_static("/ui/"));
            return redirect.map(Body::Whole);
        }

        // These pages show how many requests are open, which only the workers know. `surveys` collects those counts from
        // the workers: have it do so afresh.
        if matches!(path, "/metrics" | "/traffic") {
            self.0.surveys.recount().await;
        }

        // A method other than GET or HEAD also goes to `public_response`, whatever its path, and gets 405 there.
        let is_private = matches!(path, "/tap" | "/tap/waiting" | "/ui") || path.starts_with("/ui/");
        if !is_private || !matches!(request.head.method, Method::GET | Method::HEAD) {
            return self.public_response(&request).map(Body::Whole);
        }

        if let Err(denied) = self.0.options.admin_access.check(&request) {
            return denied.response().map(Body::Whole);
        }
        if path == "/tap" {
            return tap::respond(&request, &self.0);
        }
        if path == "/tap/waiting" {
            return tap::list_waiting(&request, &self.0).await.map(Body::Whole);
        }
        match self.0.ui.get() {
            Some(ui) => ui(request).await.map(Body::Whole),
            None => response(404, TEXT, "this process has no dashboard\n").map(Body::Whole),
        }
    }
}

impl AdminHandler {
    /// Responds to a request that needs no authorization. Compresses the body if that is configured and accepted.
    fn public_response(&self, request: &Request) -> Response {
        let Page { status, content_type, body } = public_page(request, &self.0);
        if let Some((coding, min_bytes)) = self.0.config().sinks.exposition.and_then(Exposition::compression)
            && status == 200
            && body.len() as u64 >= min_bytes
            && compression::is_accepted(coding, &request.head.headers)
            && let Ok(compressed) = compression::compress(coding, body.as_bytes())
        {
            let mut response = response(status, content_type, compressed);
            response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static(coding.token()));
            return response;
        }
        response(status, content_type, body)
    }
}

/// The content type of plain text and of metrics (the Prometheus text format).
const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// An uncompressed response of a public path.
struct Page {
    status: u16,
    content_type: &'static str,
    body: String,
}

impl Page {
    fn text(status: u16, body: impl Into<String>) -> Page {
        Page { status, content_type: TEXT, body: body.into() }
    }

    fn json(serialized: serde_json::Result<String>) -> Page {
        match serialized {
            Ok(report) => Page { status: 200, content_type: "application/json", body: format!("{report}\n") },
            Err(error) => Page::text(500, format!("{error}\n")),
        }
    }
}

/// Whether the query has `exclude=<check>`, which skips a readiness check as it does for the API server's `/readyz`.
fn is_excluded(head: &Parts, check: &str) -> bool {
    let mut parameters = head.uri.query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter.strip_prefix("exclude=") == Some(check))
}

/// Whether the process is disconnected from the API server, and the request has not excluded that check (`cluster`).
fn fails_api_server_check(head: &Parts, shared: &ProxyState) -> bool {
    !is_excluded(head, "cluster")
        && shared.cluster_sync.get().is_some_and(|read_status| read_status().is_disconnected)
}

/// The last readiness check: whether the proxy can read its manifest files.
///
/// The check fails only if the cause is a lack of descriptors or memory, because such a process cannot take new
/// connections either. Other causes, such as wrong permissions or a broken network file system, hit all replicas at once.
/// Failing would then take every replica out of service, although each can still serve its last configuration.
fn files_check(head: &Parts) -> Page {
    let failures = portcullis_io::failures();
    let unreadable = failures.iter().find(|failure| failure.operation == Operation::ReadManifests);
    let Some(failure) = unreadable else { return Page::text(200, "ok\n") };

    if is_excluded(head, "files") {
        Page::text(200, "ok\n")
    } else if failure.is_exhaustion {
        Page::text(503, format!("cannot read the manifests: {}\n", failure.cause))
    } else {
        Page::text(200, format!("ok, but cannot read the manifests: {}\n", failure.cause))
    }
}

/// The page `/readyz`.
fn readiness(head: &Parts, shared: &ProxyState) -> Page {
    match shared.phase() {
        Phase::Starting => Page::text(503, "no configuration yet\n"),
        Phase::Serving if fails_api_server_check(head, shared) => {
            Page::text(503, "disconnected from the API server\n")
        }
        Phase::Serving if shared.all_ports_taken.load(Ordering::Acquire) => {
            Page::text(503, "no port can be bound\n")
        }
        Phase::Serving => files_check(head),
        Phase::NotReady | Phase::AcceptingDrain | Phase::Draining => Page::text(503, "draining\n"),
    }
}

const METRICS_DISABLED: &str = "an EnvoyProxy says telemetry.metrics.prometheus.disable\n";

fn hides_metrics(shared: &ProxyState) -> bool {
    shared.config().sinks.exposition == Some(Exposition::Hidden)
}

/// The page `/traffic`. It is public, but only a client that may see the private pages is shown the requested
/// hostnames. If the configuration hides `/metrics`, only such a client gets this page at all.
fn traffic(request: &Request, shared: &ProxyState) -> Page {
    if shared.options.admin_access.check(request).is_ok() {
        Page::json(serde_json::to_string(&report::with_hosts(shared)))
    } else if hides_metrics(shared) {
        Page::text(404, METRICS_DISABLED)
    } else {
        Page::json(serde_json::to_string(&report::without_hosts(shared)))
    }
}

/// The public page for a request's method and path.
fn public_page(request: &Request, shared: &ProxyState) -> Page {
    let head = &request.head;
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return Page::text(405, "only GET and HEAD\n");
    }

    match head.uri.path() {
        "/livez" => Page::text(200, "ok\n"),
        "/readyz" => readiness(head, shared),
        "/metrics" if hides_metrics(shared) => Page::text(404, METRICS_DISABLED),
        "/metrics" => Page::text(200, metrics::render(shared)),
        "/traffic" => traffic(request, shared),
        "/endpoints" => Page::json(serde_json::to_string(&endpoints::report(shared))),
        "/mesh" => match shared.mesh_report.get() {
            Some(read_report) => Page::json(serde_json::to_string(&read_report())),
            None => Page::text(404, "this is not a proxy of the mesh\n"),
        },
        _ => Page::text(404, "/metrics, /endpoints, /readyz and /livez are here\n"),
    }
}
