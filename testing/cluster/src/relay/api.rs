//! The way from one controller to the API server.

use std::{
    collections::BTreeMap,
    future::pending,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Instant,
};

use bytes::Bytes;
use futures::StreamExt;
use http::{Method, Request, Response, StatusCode, Uri, header};
use http_body_util::{BodyExt, BodyStream, StreamBody, combinators::UnsyncBoxBody};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use kube::{
    Client, Config,
    client::Body,
    config::{AuthInfo, KubeConfigOptions, Kubeconfig},
};
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

use super::{Link, carry, listen};
use crate::{Cluster, Error};

type RelayedBody = UnsyncBoxBody<Bytes, kube::Error>;

/// What discovery leaves out, as that of a starting API server does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hidden {
    /// The groups of the Gateway API and of Envoy Gateway.
    Groups,
    /// One resource, by its plural.
    Resource(&'static str),
}

/// What happens to the requests for a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KindFault {
    /// They get the 404 of a resource type that is not served.
    NotFound,
    /// They get 503.
    Unavailable,
    /// They wait until the fault ends.
    Delayed,
}

/// An HTTP relay to the API server. It has no credentials, and passes on those of its client.
#[derive(Debug)]
pub struct ApiRelay {
    kubeconfig: PathBuf,
    link: watch::Sender<Link>,
    state: watch::Sender<State>,
    requests: RequestTimes,
    _task: JoinSet<()>,
}

/// When each request arrived.
type RequestTimes = Arc<Mutex<Vec<Instant>>>;

#[derive(Debug, Default)]
struct State {
    hidden: Option<Hidden>,
    /// By plural, or by `PLURAL/NAME`.
    resources: BTreeMap<String, ResourceState>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ResourceState {
    fault: Option<KindFault>,
    /// How often its watches were ended.
    interruptions: u64,
    /// Whether a read has got an error since then.
    was_rejected: bool,
}

impl State {
    fn of(&self, plural: &str) -> ResourceState {
        self.resources.get(plural).copied().unwrap_or_default()
    }

    /// The key of the state that applies to a request.
    fn subject_of(&self, uri: &Uri) -> String {
        let plural = plural(uri.path()).unwrap_or_default();
        let mut parameters = uri.query().unwrap_or_default().split('&');
        let name = parameters.find_map(|parameter| parameter.strip_prefix("fieldSelector=metadata.name%3D"));
        let of_object = name.map(|name| format!("{plural}/{name}"));
        of_object.filter(|key| self.resources.contains_key(key)).unwrap_or_else(|| plural.to_owned())
    }

    fn entry(&mut self, plural: &str) -> &mut ResourceState {
        self.resources.entry(plural.to_owned()).or_default()
    }
}

impl ApiRelay {
    /// Starts a relay for the user of a kubeconfig. `name` distinguishes the relays of a cluster.
    ///
    /// # Errors
    /// If the kubeconfig cannot be used, or the relay cannot listen.
    pub async fn start(cluster: &Cluster, name: &str, kubeconfig: &Path) -> Result<Self, Error> {
        let (listener, address) = listen(cluster.network().machine_address()).await?;
        let relayed = cluster.folder().join(format!("{name}.kubeconfig"));
        write_kubeconfig(kubeconfig, address, &relayed)?;

        let link = watch::Sender::default();
        let state = watch::Sender::default();
        let requests = RequestTimes::default();
        let client = anonymous_client(kubeconfig).await?;
        let upstream = Upstream { client, state: state.clone(), requests: Arc::clone(&requests) };
        let mut task = JoinSet::new();
        task.spawn(accept(listener, upstream, link.subscribe()));
        Ok(Self { kubeconfig: relayed, link, state, requests, _task: task })
    }

    /// The kubeconfig that leads through it.
    #[must_use]
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// When each request has arrived since the last call, in order.
    #[must_use]
    pub fn take_request_times(&self) -> Vec<Instant> {
        std::mem::take(&mut self.requests.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Sets the state of the network.
    pub fn set_link(&self, link: Link) {
        self.link.send_replace(link);
    }

    /// Sets what discovery leaves out.
    pub fn set_hidden(&self, hidden: Option<Hidden>) {
        self.state.send_modify(|state| state.hidden = hidden);
    }

    /// Sets the fault of a resource. A new one also ends its watches. `PLURAL/NAME` affects only the requests that select
    /// that name by a field.
    pub fn set_fault(&self, plural: &str, fault: Option<KindFault>) {
        self.state.send_modify(|state| state.entry(plural).fault = fault);
        if fault.is_some() {
            self.end_watches(plural);
        }
    }

    /// Ends the open watches of a resource, as their timeout would.
    pub fn end_watches(&self, plural: &str) {
        self.state.send_modify(|state| {
            let resource = state.entry(plural);
            resource.interruptions += 1;
            resource.was_rejected = false;
        });
    }

    /// Waits until a read of a resource has got an error since its watches were last ended.
    pub async fn await_rejection(&self, plural: &str) {
        wait_until(&self.state, |state| state.of(plural).was_rejected).await;
    }
}

/// Copies a kubeconfig, with another server.
fn write_kubeconfig(original: &Path, server: SocketAddr, copy: &Path) -> Result<(), Error> {
    let text = std::fs::read_to_string(original).map_err(Error::file(original))?;
    let replace = |line: &str| match line.split_once("server: ") {
        Some((indent, _)) => format!("{indent}server: http://{server}\n"),
        None => format!("{line}\n"),
    };
    std::fs::write(copy, text.lines().map(replace).collect::<String>()).map_err(Error::file(copy))
}

async fn anonymous_client(kubeconfig: &Path) -> Result<Client, Error> {
    let invalid = |error| Error::Kubeconfig(Box::new(error));
    let kubeconfig = Kubeconfig::read_from(kubeconfig).map_err(invalid)?;
    let options = KubeConfigOptions::default();
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(invalid)?;
    config.auth_info = AuthInfo::default();
    config.default_retry = false;
    Ok(Client::try_from(config)?)
}

async fn accept(listener: TcpListener, upstream: Upstream, link: watch::Receiver<Link>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        // Without it, watch events only arrive later.
        let _ = stream.set_nodelay(true);
        let upstream = upstream.clone();
        let service = service_fn(move |request| upstream.clone().respond(request));
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        connections.spawn(carry(connection, link.clone()));
    }
}

#[derive(Clone)]
struct Upstream {
    client: Client,
    state: watch::Sender<State>,
    requests: RequestTimes,
}

impl Upstream {
    /// An error closes the connection, so that an API server that is down gives no response.
    async fn respond(self, request: Request<Incoming>) -> Result<Response<RelayedBody>, kube::Error> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner).push(Instant::now());
        if request.uri().path() == "/apis" {
            return self.discovery(request).await;
        }
        let plural = self.state.borrow().subject_of(request.uri());
        let is_read = request.method() == Method::GET;
        let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));

        wait_until(&self.state, |state| state.of(&plural).fault != Some(KindFault::Delayed)).await;
        let before = self.state.borrow().of(&plural);
        let response = match before.fault {
            Some(KindFault::NotFound) => failure(StatusCode::NOT_FOUND, "NotFound"),
            Some(KindFault::Unavailable) => failure(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable"),
            Some(KindFault::Delayed) | None => self.forward(request).await?,
        };
        // The controller repeats a throttled request, and learns nothing from it.
        if is_read && !response.status().is_success() && response.status() != StatusCode::TOO_MANY_REQUESTS {
            self.state.send_modify(|state| state.entry(&plural).was_rejected = true);
        }

        let interruption = async move {
            if !is_watch {
                return pending().await;
            }
            wait_until(&self.state, |state| state.of(&plural).interruptions != before.interruptions).await;
        };
        Ok(response
            .map(|body| StreamBody::new(BodyStream::new(body).take_until(interruption)).boxed_unsync()))
    }

    async fn discovery(&self, request: Request<Incoming>) -> Result<Response<RelayedBody>, kube::Error> {
        let response = self.forward(request).await?;
        let hidden = self.state.borrow().hidden;
        let Some(hidden) = hidden.filter(|_| response.status() == StatusCode::OK) else {
            return Ok(response.map(BodyExt::boxed_unsync));
        };
        let (mut head, body) = response.into_parts();
        let mut document: Value =
            serde_json::from_slice(&body.collect_bytes().await?).map_err(kube::Error::SerdeError)?;
        hide(&mut document, hidden);
        head.headers.remove(header::CONTENT_LENGTH);
        head.headers.remove(header::ETAG);
        Ok(Response::from_parts(head, Body::from(document.to_string().into_bytes()).boxed_unsync()))
    }

    async fn forward(&self, request: Request<Incoming>) -> Result<Response<Body>, kube::Error> {
        let (mut head, body) = request.into_parts();
        head.headers.remove(header::HOST);
        head.headers.remove(header::ACCEPT_ENCODING);
        let body = body.collect().await.map_err(kube::Error::HyperError)?.to_bytes();
        self.client.send(Request::from_parts(head, Body::from(body))).await
    }
}

async fn wait_until(state: &watch::Sender<State>, condition: impl FnMut(&State) -> bool) {
    // It cannot fail while the sender is borrowed.
    let _ = state.subscribe().wait_for(condition).await;
}

/// The resource that a request's path is about.
fn plural(path: &str) -> Option<&str> {
    let segments: Vec<&str> = path.split('/').collect();
    match segments.as_slice() {
        ["", "api", _, rest @ ..] | ["", "apis", _, _, rest @ ..] => match rest {
            ["namespaces", _, plural, ..] | [plural, ..] => Some(plural),
            [] => None,
        },
        _ => None,
    }
}

/// An error that names no object.
fn failure(code: StatusCode, reason: &str) -> Response<Body> {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "details": {},
        "message": "the server could not find the requested resource", "reason": reason, "code": code.as_u16(),
    });
    let mut response = Response::new(Body::from(status.to_string().into_bytes()));
    *response.status_mut() = code;
    response.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static("application/json"));
    response
}

/// Removes something from an aggregated discovery document.
fn hide(document: &mut Value, hidden: Hidden) {
    let Some(groups) = list(document, "items") else { return };
    match hidden {
        Hidden::Groups => groups.retain(|group| {
            let name = group.pointer("/metadata/name").and_then(Value::as_str);
            !name.is_some_and(|name| name.starts_with("gateway."))
        }),
        Hidden::Resource(plural) => {
            let versions = groups.iter_mut().filter_map(|group| list(group, "versions")).flatten();
            for resources in versions.filter_map(|version| list(version, "resources")) {
                resources.retain(|resource| resource.get("resource").and_then(Value::as_str) != Some(plural));
            }
        }
    }
}

fn list<'a>(object: &'a mut Value, field: &str) -> Option<&'a mut Vec<Value>> {
    object.get_mut(field)?.as_array_mut()
}
