//! The HTTP transport to the API server: it adds the current credentials, paces requests, and detects silent
//! connections.
//!
//! A watch on which nothing happens looks the same as a dead connection. TCP keepalive cannot tell them apart if a proxy or load
//! balancer is in between, because that replies to the keepalives itself. So the watcher regularly sends a small request, a
//! [`Probe`]. Probes use a connection of their own, which stays open as long as those of the watches. If a probe gets no response,
//! we assume that the other connections are dead too, and break off every watch and request.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{Request, Response, StatusCode, Uri};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use kube::client::Body;
use kube::{Client, Config};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tower::BoxError;

use super::credentials::{ClientCertificate, Credential, Credentials};
use super::pacer::{Pacer, Priority};
use super::retries::{self, Outcome};
use super::{ConnectError, http_client};
use crate::limits::{PROBE_TIMEOUT, SILENCE_TIMEOUT, SUSPECT_AFTER, WATCH_SECONDS};

type ResponseBody = StreamBody<BoxStream<'static, Result<Frame<Bytes>, BoxError>>>;

/// A request extension that says how long each attempt may wait for its response, in place of [`SILENCE_TIMEOUT`].
#[derive(Clone, Copy)]
pub(crate) struct ResponseTimeout(pub(crate) Duration);

/// A request extension that marks the request as a probe, which tests whether the open connections still work.
#[derive(Clone, Copy)]
pub(crate) struct Probe;

/// The state that all clones of one client share.
struct Transport {
    config: Config,
    credentials: Credentials,
    pacer: Pacer,
    pool: Mutex<Arc<Pool>>,
    /// The connection of the probes. It is reused, because only an old connection fails together with those of the watches. For
    /// example, when a NAT gateway loses its table, all old connections are dead, and yet a new connection works.
    probe_pool: Mutex<Arc<Pool>>,
    /// Notified when a probe has failed.
    probe_failures: watch::Sender<()>,
}

/// A connection pool. It is replaced as a whole; requests in progress keep their connections.
struct Pool {
    client: Client,
    certificate: Option<ClientCertificate>,
    /// Set when one of the pool's connections has stopped responding. The idle connections are then probably dead too, so the next
    /// request replaces the pool.
    is_suspect: AtomicBool,
}

/// Why a request or its response was given up.
#[derive(Debug, thiserror::Error)]
enum Silence {
    #[error("no response within {} s", .0.as_secs())]
    NoResponse(Duration),
    #[error("the connection was silent for {} s", SILENCE_TIMEOUT.as_secs())]
    InBody,
    #[error("a probe of the connection got no response")]
    ProbeFailed,
}

/// Creates a kube client that sends all requests through a new `Transport`.
pub(super) async fn client(mut config: Config) -> Result<Client, ConnectError> {
    let credentials =
        Credentials::take_from(&mut config.auth_info).await.map_err(ConnectError::Credentials)?;
    let credential = credentials.get().await.map_err(ConnectError::Credentials)?;

    let namespace = config.default_namespace.clone();
    let transport = Arc::new(Transport {
        pool: Mutex::new(Pool::new(&config, &credential)?),
        probe_pool: Mutex::new(Pool::new(&config, &credential)?),
        probe_failures: watch::Sender::default(),
        pacer: Pacer::new(),
        config,
        credentials,
    });
    Ok(Client::new(tower::service_fn(move |request| Arc::clone(&transport).send(request)), namespace))
}

impl Transport {
    /// Sends a request when the pacer allows it, with retries. A request that stays throttled gets a 429 with a Status in JSON.
    async fn send(self: Arc<Self>, request: Request<Body>) -> Result<Response<ResponseBody>, BoxError> {
        let (mut head, body) = request.into_parts();
        if head.extensions.get::<Probe>().is_some() {
            return self.probe(head).await;
        }
        if is_watch(&head.uri) {
            head.uri = with_watch_timeout(&head.uri)?;
        }

        // The body is buffered so that the request can be sent again.
        let body = body.collect_bytes().await?;
        let priority = Priority::for_request(&head.method, &head.uri);
        let attempt = || self.attempt(&self.pool, head.clone(), body.clone());
        match retries::send(&self.pacer, priority, attempt).await? {
            Outcome::Response(response) => Ok(response),
            Outcome::Throttled(status) => {
                let body = stream::once(async { Ok(Frame::data(Bytes::from(status))) });
                let response = Response::builder().status(StatusCode::TOO_MANY_REQUESTS);
                Ok(response.body(StreamBody::new(body.boxed()))?)
            }
        }
    }

    /// Sends a probe without pacing, since the API server exempts its path from throttling. If the probe fails, the open
    /// requests and watches are broken off.
    async fn probe(&self, mut head: Parts) -> Result<Response<ResponseBody>, BoxError> {
        head.extensions.insert(ResponseTimeout(PROBE_TIMEOUT));
        let response = self.attempt(&self.probe_pool, head, Bytes::new()).await;
        if response.is_ok() {
            // The pacer stops reporting throttling only when it hears of an accepted request. On an idle client, probes are the
            // only requests.
            self.pacer.accepted();
        } else {
            let pool = self.pool.lock().unwrap_or_else(PoisonError::into_inner);
            pool.is_suspect.store(true, Ordering::Relaxed);
            self.probe_failures.send_replace(());
        }
        response
    }

    /// Sends a request once on a connection of `pool`, with the current credential.
    async fn attempt(
        &self,
        pool: &Mutex<Arc<Pool>>,
        mut head: Parts,
        body: Bytes,
    ) -> Result<Response<ResponseBody>, BoxError> {
        let credential = self.credentials.get().await?;
        if let Some(authorization) = &credential.authorization {
            head.headers.insert(AUTHORIZATION, authorization.clone());
        }
        let is_watch = is_watch(&head.uri);
        let max_wait = head.extensions.get::<ResponseTimeout>().map_or(SILENCE_TIMEOUT, |timeout| timeout.0);

        let pool = self.current_pool(pool, &credential)?;
        let mut pending = PendingRequest { pool: &pool, sent_at: Some(Instant::now()) };
        let sending = pool.client.send(Request::from_parts(head, Body::from(body)));
        let mut probe_failures = self.probe_failures.subscribe();
        let response = tokio::select! {
            response = timeout(max_wait, sending) => response.map_err(|_| Silence::NoResponse(max_wait))??,
            Ok(()) = probe_failures.changed() => return Err(Silence::ProbeFailed.into()),
        };
        pending.sent_at = None;

        if response.status() == StatusCode::UNAUTHORIZED {
            self.credentials.reject(&credential).await;
        }

        // A watch may be quiet for a long time, so only a failed probe shows that its connection is dead.
        if is_watch && response.status().is_success() {
            return Ok(response.map(|body| until_probe_fails(body, probe_failures)));
        }
        Ok(response.map(|body| with_silence_timeout(body, Arc::clone(&pool))))
    }

    /// The current pool. It is replaced first if it is suspect or the client certificate has changed.
    fn current_pool(
        &self,
        pool: &Mutex<Arc<Pool>>,
        credential: &Credential,
    ) -> Result<Arc<Pool>, kube::Error> {
        let mut pool = pool.lock().unwrap_or_else(PoisonError::into_inner);
        if pool.is_suspect.load(Ordering::Relaxed) || pool.certificate != credential.certificate {
            *pool = Pool::new(&self.config, credential)?;
        }
        Ok(Arc::clone(&pool))
    }
}

impl Pool {
    fn new(config: &Config, credential: &Credential) -> Result<Arc<Pool>, kube::Error> {
        let mut config = config.clone();
        let certificate = credential.certificate.clone();
        if let Some(ClientCertificate { chain, key }) = &certificate {
            config.auth_info.client_certificate_data = Some(STANDARD.encode(format!("{chain}\n")));
            config.auth_info.client_key_data = Some(STANDARD.encode(format!("{key}\n")).into());
        }

        Ok(Arc::new(Pool {
            client: http_client::new(&config)?,
            certificate,
            is_suspect: AtomicBool::new(false),
        }))
    }
}

/// A guard that marks the pool as suspect if a request ends without a response after a long wait. It works on drop, so that it
/// also notices when a caller cancels the request by a timeout of its own.
struct PendingRequest<'p> {
    pool: &'p Pool,
    /// When the request was sent. `None` once its response has arrived.
    sent_at: Option<Instant>,
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        if self.sent_at.is_some_and(|sent_at| sent_at.elapsed() >= SUSPECT_AFTER) {
            self.pool.is_suspect.store(true, Ordering::Relaxed);
        }
    }
}

/// The body of an ordinary response. It fails, and marks the pool as suspect, if no frame arrives for too long.
fn with_silence_timeout(body: Body, pool: Arc<Pool>) -> ResponseBody {
    let frames = stream::try_unfold((body, pool), |(mut body, pool)| async move {
        let Ok(frame) = timeout(SILENCE_TIMEOUT, body.frame()).await else {
            pool.is_suspect.store(true, Ordering::Relaxed);
            return Err(BoxError::from(Silence::InBody));
        };
        Ok(frame.transpose()?.map(|frame| (frame, (body, pool))))
    });
    StreamBody::new(frames.fuse().boxed())
}

/// The body of a watch. Reading it fails as soon as a probe fails.
fn until_probe_fails(body: Body, probe_failures: watch::Receiver<()>) -> ResponseBody {
    let frames = stream::try_unfold((body, probe_failures), |(mut body, mut probe_failures)| async move {
        let frame = tokio::select! {
            frame = body.frame() => frame,
            Ok(()) = probe_failures.changed() => return Err(BoxError::from(Silence::ProbeFailed)),
        };
        Ok(frame.transpose()?.map(|frame| (frame, (body, probe_failures))))
    });
    StreamBody::new(frames.fuse().boxed())
}

fn parameters(uri: &Uri) -> impl Iterator<Item = &str> {
    uri.query().unwrap_or_default().split('&')
}

fn is_watch(uri: &Uri) -> bool {
    parameters(uri).any(|parameter| parameter == "watch=true")
}

/// The URI of a watch, with `timeoutSeconds` replaced by our own value. It is set here because kube rejects so long a timeout.
/// The value is random within a range, so that the watches do not all end at once.
fn with_watch_timeout(uri: &Uri) -> Result<Uri, http::uri::InvalidUri> {
    let others: Vec<&str> =
        parameters(uri).filter(|parameter| !parameter.starts_with("timeoutSeconds=")).collect();
    let seconds = fastrand::u32(WATCH_SECONDS);
    format!("{}?{}&timeoutSeconds={seconds}", uri.path(), others.join("&")).parse()
}
