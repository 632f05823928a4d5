//! The HTTP transport to the API server: it adds the current credentials, and detects silent connections.
//!
//! A quiet watch looks like a dead connection, and TCP keepalive proves nothing behind a proxy or load balancer. So
//! every watch asks the API server to end it within [`WATCH_SECONDS`], and any longer silence is a failure.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use http::header::AUTHORIZATION;
use http::{Request, Response, StatusCode, Uri};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use kube::client::Body;
use kube::{Client, Config};
use tokio::time::{Instant, timeout};
use tower::BoxError;

use super::credentials::{ClientCertificate, Credential, Credentials};
use super::{ConnectError, http_client};
use crate::limits::{SILENCE_TIMEOUT, SUSPECT_AFTER, WATCH_SECONDS};

type ResponseBody = StreamBody<BoxStream<'static, Result<Frame<Bytes>, BoxError>>>;

struct Transport {
    config: Config,
    credentials: Credentials,
    pool: Mutex<Arc<Pool>>,
}

/// A connection pool. It is replaced as a whole; requests in progress keep their connections.
struct Pool {
    client: Client,
    certificate: Option<ClientCertificate>,
    /// One of its connections was silent, so the idle ones probably are too.
    is_suspect: AtomicBool,
}

#[derive(Debug, thiserror::Error)]
#[error("the connection was silent for {} s", SILENCE_TIMEOUT.as_secs())]
struct SilenceTimeout;

/// Creates the client.
pub(super) async fn client(mut config: Config) -> Result<Client, ConnectError> {
    let credentials =
        Credentials::take_from(&mut config.auth_info).await.map_err(ConnectError::Credentials)?;
    let credential = credentials.get().await.map_err(ConnectError::Credentials)?;
    let pool = Mutex::new(Pool::new(&config, &credential)?);
    let namespace = config.default_namespace.clone();
    let transport = Arc::new(Transport { config, credentials, pool });
    Ok(Client::new(tower::service_fn(move |request| Arc::clone(&transport).send(request)), namespace))
}

impl Transport {
    async fn send(self: Arc<Self>, mut request: Request<Body>) -> Result<Response<ResponseBody>, BoxError> {
        let credential = self.credentials.get().await?;
        request.headers_mut().extend(credential.authorization.clone().map(|value| (AUTHORIZATION, value)));
        if let Some(uri) = with_watch_timeout(request.uri()) {
            *request.uri_mut() = uri;
        }
        let pool = self.pool(&credential)?;
        let mut pending = PendingRequest { pool: &pool, since: Some(Instant::now()) };
        let response =
            timeout(SILENCE_TIMEOUT, pool.client.send(request)).await.map_err(|_| SilenceTimeout)??;
        pending.since = None;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.credentials.reject(&credential).await;
        }
        Ok(response.map(|body| with_silence_timeout(body, Arc::clone(&pool))))
    }

    /// The current pool. It is replaced first if it is suspect or the client certificate has changed.
    fn pool(&self, credential: &Credential) -> Result<Arc<Pool>, kube::Error> {
        let mut pool = self.pool.lock().unwrap_or_else(PoisonError::into_inner);
        if pool.is_suspect.load(Ordering::Relaxed) || pool.certificate != credential.certificate {
            *pool = Pool::new(&self.config, credential)?;
        }
        Ok(Arc::clone(&pool))
    }
}

impl Pool {
    fn new(config: &Config, credential: &Credential) -> Result<Arc<Pool>, kube::Error> {
        let (mut config, certificate) = (config.clone(), credential.certificate.clone());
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

/// Marks the pool as suspect if a request ends without a response after a long wait, whoever timed it out.
struct PendingRequest<'p> {
    pool: &'p Pool,
    /// When the request was sent. `None` once its response has arrived.
    since: Option<Instant>,
}

impl Drop for PendingRequest<'_> {
    fn drop(&mut self) {
        if self.since.is_some_and(|since| since.elapsed() >= SUSPECT_AFTER) {
            self.pool.is_suspect.store(true, Ordering::Relaxed);
        }
    }
}

fn with_silence_timeout(body: Body, pool: Arc<Pool>) -> ResponseBody {
    let frames = stream::try_unfold((body, pool), |(mut body, pool)| async move {
        let Ok(frame) = timeout(SILENCE_TIMEOUT, body.frame()).await else {
            pool.is_suspect.store(true, Ordering::Relaxed);
            return Err(BoxError::from(SilenceTimeout));
        };
        Ok(frame.transpose()?.map(|frame| (frame, (body, pool))))
    });
    StreamBody::new(frames.fuse().boxed())
}

/// The URI of a watch, with a short `timeoutSeconds`. `None` for any other request.
fn with_watch_timeout(uri: &Uri) -> Option<Uri> {
    let parameters = || uri.query().unwrap_or_default().split('&');
    parameters().find(|parameter| *parameter == "watch=true")?;
    let others: Vec<&str> =
        parameters().filter(|parameter| !parameter.starts_with("timeoutSeconds=")).collect();
    format!("{}?{}&timeoutSeconds={}", uri.path(), others.join("&"), fastrand::u32(WATCH_SECONDS))
        .parse()
        .ok()
}
