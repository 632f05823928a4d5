//! The node's HTTPS endpoint, to which the API server passes `kubectl logs` and `kubectl exec`.

use std::{convert::Infallible, io, net::IpAddr, sync::Arc};

use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    body::{Frame, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use portcullis_testkit::CertAndKey;
use rustls::{ServerConfig, crypto::aws_lc_rs};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
};
use tokio_rustls::TlsAcceptor;

use super::{
    Node,
    exec::ExecError,
    logs::{ContainerKey, Logs, Query, Ring},
};

type Body = UnsyncBoxBody<Bytes, Infallible>;

/// Why the endpoint cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// No port could be bound.
    #[error("the node's endpoint: {0}")]
    Bind(#[from] io::Error),
    /// The certificate cannot be used.
    #[error("the node's TLS configuration: {0}")]
    Tls(#[from] rustls::Error),
}

/// The endpoint's listener.
pub(crate) struct Server {
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl Server {
    /// Binds a free port with a self-signed certificate, which the API server does not verify.
    pub(crate) async fn bind(host: IpAddr) -> Result<Self, ServerError> {
        let listener = TcpListener::bind((host, 0)).await?;
        let certified = CertAndKey::self_signed(&[&host.to_string()]);
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certified.der.clone()], certified.private_key())?;
        Ok(Self { listener, acceptor: TlsAcceptor::from(Arc::new(config)) })
    }

    pub(crate) fn port(&self) -> io::Result<u16> {
        Ok(self.listener.local_addr()?.port())
    }

    /// Serves until dropped.
    pub(crate) async fn serve(self, node: Arc<Node>) {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => {
                    tokio::spawn(connection(stream, self.acceptor.clone(), Arc::clone(&node)));
                }
                Err(error) => {
                    tracing::warn!(%error, "the node's endpoint cannot accept");
                    tokio::time::sleep(super::limits::RETRY).await;
                }
            }
        }
    }
}

async fn connection(stream: TcpStream, acceptor: TlsAcceptor, node: Arc<Node>) {
    let stream = match acceptor.accept(stream).await {
        Ok(stream) => stream,
        Err(error) => return tracing::debug!(%error, "no TLS"),
    };
    let service = service_fn(move |request: Request<Incoming>| {
        let node = Arc::clone(&node);
        async move { Ok::<_, Infallible>(response(request, &node).await) }
    });
    let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    if let Err(error) = connection.with_upgrades().await {
        tracing::debug!(%error, "a client disconnected");
    }
}

/// Source: the kubelet's endpoints behind the API server's `log` and `exec` subresources.
async fn response(request: Request<Incoming>, node: &Node) -> Response<Body> {
    let uri = request.uri().clone();
    let key = |namespace: &str, pod: &str, container: &str| ContainerKey {
        namespace: namespace.to_owned(),
        pod: pod.to_owned(),
        container: container.to_owned(),
    };
    match *uri.path().split('/').collect::<Vec<_>>() {
        ["", "healthz"] => text(StatusCode::OK, "ok"),
        ["", "containerLogs", namespace, pod, container] => {
            logs(request.method(), &uri, &key(namespace, pod, container), &node.logs)
        }
        ["", "exec", namespace, pod, container] => {
            match node.executor.serve(key(namespace, pod, container), request).await {
                Ok(response) => response.map(|body| Full::new(body).boxed_unsync()),
                Err(error @ ExecError::NotRunning(_)) => text(StatusCode::NOT_FOUND, error.to_string()),
                Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
            }
        }
        _ => text(
            StatusCode::NOT_FOUND,
            "this node has /containerLogs/NAMESPACE/POD/CONTAINER, /exec/NAMESPACE/POD/CONTAINER and /healthz",
        ),
    }
}

fn logs(method: &Method, uri: &http::Uri, key: &ContainerKey, logs: &Logs) -> Response<Body> {
    if method != Method::GET {
        return text(StatusCode::METHOD_NOT_ALLOWED, "logs are read with GET");
    }
    let query = match Query::parse(uri.query().unwrap_or_default(), Timestamp::now()) {
        Ok(query) => query,
        Err(error) => return text(StatusCode::BAD_REQUEST, error.to_string()),
    };
    let ContainerKey { namespace, pod, container } = key;
    match logs.find(key, query.previous) {
        Some(output) => lines(output.subscribe(), query),
        None => text(
            StatusCode::NOT_FOUND,
            format!("container {container:?} of pod {namespace}/{pod} has no such run"),
        ),
    }
}

fn text(status: StatusCode, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Full::new(text.into()).boxed_unsync());
    *response.status_mut() = status;
    response
}

/// The buffered lines and, with `follow`, new lines until the run ends.
fn lines(mut output: watch::Receiver<Ring>, query: Query) -> Response<Body> {
    let (buffered, next) = {
        let ring = output.borrow_and_update();
        (query.select(&ring), ring.next_number())
    };
    if !query.follow {
        return Response::new(Full::new(buffered).boxed_unsync());
    }
    let buffered = stream::once(async { buffered });
    let chunks = buffered.chain(stream::unfold((output, query, next), next_chunk));
    Response::new(StreamBody::new(chunks.map(|chunk| Ok(Frame::data(chunk)))).boxed_unsync())
}

/// Waits for new lines. `None` when the run has ended.
async fn next_chunk(
    (mut output, query, next): (watch::Receiver<Ring>, Query, usize),
) -> Option<(Bytes, (watch::Receiver<Ring>, Query, usize))> {
    let ring = output.wait_for(|ring| ring.next_number() > next || ring.has_ended()).await.ok()?;
    let (lines, new_next) = (query.render(ring.lines_from(next)), ring.next_number());
    drop(ring);
    (new_next > next).then_some((lines, (output, query, new_next)))
}
