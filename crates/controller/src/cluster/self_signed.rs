//! Creates a TLS Secret with a self-signed certificate.
//!
//! An HTTPS listener must name a certificate, even if each of its hosts brings its own, as Ingresses do. This Secret fills that gap.
//!
//! The Helm chart cannot generate the certificate, because it would differ each time the chart is rendered. So every controller tries to
//! create the Secret if it is missing, and the API server lets only one succeed. An existing Secret is never changed.

use std::collections::BTreeMap;
use std::time::Duration;

use portcullis_cluster::{ConnectOptions, ManagedSecret};
use portcullis_controller_core::connect;
use rcgen::{CertificateParams, DnType, KeyPair};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::NamespacedName;
use crate::FatalError;

/// The certificate's hostname. No real host can have a name under `.invalid` (RFC 6761 §6.4).
const HOSTNAME: &str = "ingress.invalid";
/// The time between attempts to create the Secret.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Creates a Secret with a self-signed certificate whenever it is missing, until this value is dropped.
#[derive(Debug)]
pub struct SelfSignedCertificate {
    _task: JoinSet<()>,
}

impl SelfSignedCertificate {
    /// Starts to watch the Secret on the current runtime.
    ///
    /// # Errors
    /// If there is no cluster to connect to.
    pub async fn start(access: &ConnectOptions, secret: &NamespacedName) -> Result<Self, FatalError> {
        let NamespacedName { namespace, name } = secret;
        let secret = ManagedSecret::tls(connect(access).await?, namespace, name);
        let mut task = JoinSet::new();
        task.spawn(maintain(secret, format!("Secret {namespace}/{name}")));
        Ok(Self { _task: task })
    }
}

/// Creates the Secret whenever it is missing. An error is logged only if it differs from the previous one.
async fn maintain(secret: ManagedSecret, subject: String) {
    let mut watch = secret.watch();
    let mut last_error = None;
    loop {
        // The outer `None` would mean that the Secret has not been read yet.
        let is_missing = *watch.borrow_and_update() == Some(None);
        let error = if is_missing { create(&secret, &subject).await.err() } else { None };
        if error != last_error
            && let Some(error) = &error
        {
            tracing::warn!(%subject, "cannot create a self-signed certificate, retrying: {error}");
        }
        last_error = error;

        tokio::select! {
            changed = watch.changed() => if changed.is_err() { return },
            () = sleep(RETRY_INTERVAL), if is_missing => {}
        }
    }
}

/// Creates the Secret, unless another controller is faster.
async fn create(secret: &ManagedSecret, subject: &str) -> Result<(), String> {
    let data = generate().map_err(|error| error.to_string())?;
    let Err(error) = secret.write(None, &data).await else {
        tracing::info!(%subject, "created a self-signed certificate");
        return Ok(());
    };

    // The write failed. If the Secret exists now, another controller has created it, which is just as good.
    match secret.read().await? {
        Some(_) => Ok(()),
        None => Err(error),
    }
}

/// The data of the Secret. Nothing renews the certificate, so it keeps rcgen's validity, which ends in the year 4096.
fn generate() -> Result<BTreeMap<&'static str, String>, rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::new([HOSTNAME.to_owned()])?;
    params.distinguished_name.push(DnType::CommonName, HOSTNAME);
    let certificate = params.self_signed(&key)?;
    Ok(BTreeMap::from([("tls.crt", certificate.pem()), ("tls.key", key.serialize_pem())]))
}
