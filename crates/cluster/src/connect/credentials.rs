//! Credentials for the API server that change while the process runs.
//!
//! A ServiceAccount's token file is rotated, and the credential from a kubeconfig's exec plugin expires. This module caches the
//! current credential, and fetches a new one when needed.

use std::sync::Arc;

use http::HeaderValue;
use jiff::Timestamp;
use kube::config::{AuthInfo, ExecConfig};
use portcullis_io::{Operation, Retry};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::exec;
use crate::limits::{CREDENTIAL_EXPIRY_MARGIN, MIN_CREDENTIAL_REFRESH_INTERVAL, TOKEN_FILE_INTERVAL};

/// What requests are authenticated with, in addition to the static parts of the configuration.
#[derive(Default)]
pub(super) struct Credential {
    pub(super) authorization: Option<HeaderValue>,
    pub(super) certificate: Option<ClientCertificate>,
    pub(super) expiry: Option<Timestamp>,
}

/// A certificate chain and its key, in PEM.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ClientCertificate {
    pub(super) chain: String,
    pub(super) key: String,
}

/// The current credential, refreshed when it expires or is rejected.
pub(super) struct Credentials {
    source: Source,
    /// Locked during a refresh, so that concurrent requests share one.
    cached: Mutex<CachedCredential>,
}

/// Where a credential is fetched from.
enum Source {
    /// The configuration has only static credentials.
    Static,
    TokenFile(String),
    Exec(Box<ExecConfig>),
}

/// The result of the last fetch.
struct CachedCredential {
    result: Result<Arc<Credential>, String>,
    fetched: Instant,
    /// Whether the API server responded 401 to this credential.
    is_rejected: bool,
    /// Reports failures to read the token file. It schedules no retry, because the next refresh reads the file again.
    token_read_report: Retry,
}

impl Credentials {
    /// Fetches the first credential from the token file or exec plugin of `user`. Both settings are removed from `user`, so that
    /// kube does not use them as well.
    pub(super) async fn take_from(user: &mut AuthInfo) -> Result<Credentials, String> {
        // Static credentials take precedence, and a token file takes precedence over a plugin.
        let is_static = user.token.is_some() || user.username.is_some() || user.auth_provider.is_some();
        let source = match (user.token_file.take(), user.exec.take()) {
            (Some(path), _) if !is_static => Source::TokenFile(path),
            (None, Some(config)) if !is_static => Source::Exec(Box::new(config)),
            _ => Source::Static,
        };

        let result = Ok(Arc::new(source.fetch().await?));
        let token_read_report = Retry::new(Operation::ReadToken, "");
        Ok(Credentials {
            source,
            cached: Mutex::new(CachedCredential {
                result,
                fetched: Instant::now(),
                is_rejected: false,
                token_read_report,
            }),
        })
    }

    /// The credential for the next request, or why there is none.
    pub(super) async fn get(&self) -> Result<Arc<Credential>, String> {
        let mut cached = self.cached.lock().await;
        let is_file = matches!(self.source, Source::TokenFile(_));
        let is_time_to_reread_file = is_file && cached.fetched.elapsed() >= TOKEN_FILE_INTERVAL;
        if cached.needs_fetch() || is_time_to_reread_file {
            match self.source.fetch().await {
                // If the token file cannot be read any more, we keep using the previous token, as client-go does.
                Err(cause) if is_file => {
                    cached.token_read_report.failed(format_args!("{cause}; using the previous token"));
                }
                result => {
                    cached.token_read_report.succeeded();
                    cached.result = result.map(Arc::new);
                }
            }
            cached.fetched = Instant::now();
            cached.is_rejected = false;
        }
        cached.result.clone()
    }

    /// Records a 401 for a request that had this credential. Does nothing if the credential was replaced meanwhile.
    pub(super) async fn reject(&self, credential: &Arc<Credential>) {
        let mut cached = self.cached.lock().await;
        let is_current = cached.result.as_ref().is_ok_and(|current| Arc::ptr_eq(current, credential));
        if is_current {
            cached.is_rejected = true;
        }
    }
}

impl CachedCredential {
    /// Whether to fetch the credential again. That is needed if it was rejected, if the last fetch failed, or if it expires soon.
    /// A minimum interval applies, so that a lasting failure does not cause a fetch for every request.
    fn needs_fetch(&self) -> bool {
        let is_usable = self.result.as_ref().is_ok_and(|credential| !credential.expires_soon());
        let needs_refresh = self.is_rejected || !is_usable;
        needs_refresh && self.fetched.elapsed() >= MIN_CREDENTIAL_REFRESH_INTERVAL
    }
}

impl Credential {
    fn expires_soon(&self) -> bool {
        self.expiry.is_some_and(|expiry| Timestamp::now() + CREDENTIAL_EXPIRY_MARGIN >= expiry)
    }
}

impl Source {
    async fn fetch(&self) -> Result<Credential, String> {
        match self {
            Source::Static => Ok(Credential::default()),
            Source::TokenFile(path) => {
                let authorization = std::fs::read_to_string(path)
                    .map_err(|error| error.to_string())
                    .and_then(|token| bearer(&token))
                    .map_err(|cause| format!("token file {path}: {cause}"))?;
                Ok(Credential { authorization: Some(authorization), ..Credential::default() })
            }
            Source::Exec(config) => exec::run(config).await,
        }
    }
}

/// The `Authorization` header for a token.
pub(super) fn bearer(token: &str) -> Result<HeaderValue, String> {
    let token = token.trim();
    if token.is_empty() {
        return Err("the token is empty".to_owned());
    }
    let mut value =
        HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| "the token has invalid characters")?;
    value.set_sensitive(true);
    Ok(value)
}
