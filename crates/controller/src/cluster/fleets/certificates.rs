//! Issues the client certificates that proxies present to the xDS server, and keeps them in Secrets that the proxy pods mount.
//!
//! There is one certificate for each *fleet*, the proxy pods of one Gateway or GatewayClass, and one for the proxies of the mesh.
//! A Secret is written again when its certificate needs renewal, or when someone has deleted it.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use portcullis_api::ObjectKey;
use portcullis_cluster::{Client, ManagedSecret, ObservedSecret, SecretEvent};
use portcullis_fleet::ca::{CertificateAuthority, IssuedCertificate};
use serde_json::Value;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};
use tokio::time::{Instant, sleep_until};

use super::MESH_CLUSTER;
use super::server_tls::TlsReceiver;

/// How often certificates are checked for renewal.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// The retry interval after an error.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long we wait before writing a deleted Secret again. It may have been deleted together with its Gateway. By this time we will
/// have learned that, and no longer want the Secret.
const DELETION_DELAY: Duration = Duration::from_secs(1);

/// The metadata of each fleet's Secret, by fleet name.
pub(super) type DesiredSecrets = BTreeMap<String, Value>;

/// Issues and renews the certificates while this controller is the leader.
pub(super) struct Certificates {
    client: Client,
    tls_state: TlsReceiver,
    leading: watch::Receiver<bool>,
    desired: watch::Receiver<Arc<DesiredSecrets>>,
    secret_events: broadcast::Receiver<SecretEvent>,
    /// A separate watch of the mesh's Secret. `secret_events` covers only Secrets with a fleet's label, which this Secret lacks.
    mesh_secret: Option<SecretReceiver>,
    /// The metadata and the last known content of each Secret, by fleet name.
    cached: BTreeMap<String, (Value, IssuedCertificate)>,
}

/// The watch of one Secret. Its value is `None` until the API server has responded, and `Some(None)` if the Secret is missing.
type SecretReceiver = watch::Receiver<Option<Option<ObservedSecret>>>;

impl Certificates {
    /// Spawns the task on the current runtime. The sender sets the desired Secrets.
    pub(super) fn start(
        client: Client,
        tls_state: TlsReceiver,
        leading: watch::Receiver<bool>,
        secret_events: broadcast::Receiver<SecretEvent>,
        mesh_secret: Option<SecretReceiver>,
    ) -> watch::Sender<Arc<DesiredSecrets>> {
        let (desired_tx, desired) = watch::channel(Arc::default());
        let cached = BTreeMap::new();
        tokio::spawn(Self { client, tls_state, leading, desired, secret_events, mesh_secret, cached }.run());
        desired_tx
    }

    /// Checks the Secrets after every change, after a failure, and periodically. Ends when a channel is closed.
    async fn run(mut self) {
        let mut check_at = Instant::now();
        let mut reread_at = Instant::now() + RENEWAL_CHECK_INTERVAL;
        loop {
            // Each event yields the delay within which it needs a check.
            let delay = tokio::select! {
                changed = self.desired.changed() => if changed.is_err() { return } else { Duration::ZERO },
                changed = self.tls_state.changed() => if changed.is_err() { return } else { Duration::ZERO },
                changed = self.leading.changed() => if changed.is_err() { return } else { Duration::ZERO },
                event = self.secret_events.recv() => {
                    match event {
                        Ok(SecretEvent::Deleted(key)) => {
                            self.cached.retain(|_, (metadata, _)| !is_metadata_of(metadata, &key));
                        }
                        // The Secrets were listed anew, or we have missed events. Any Secret may have changed.
                        Ok(_) | Err(RecvError::Lagged(_)) => self.cached.clear(),
                        Err(RecvError::Closed) => return,
                    }
                    DELETION_DELAY
                }
                () = next_deletion(&mut self.mesh_secret) => {
                    self.cached.remove(MESH_CLUSTER);
                    DELETION_DELAY
                }
                () = sleep_until(check_at) => {
                    // Now and then the Secrets are read again, in case one was edited.
                    if reread_at <= Instant::now() {
                        self.cached.clear();
                        reread_at = Instant::now() + RENEWAL_CHECK_INTERVAL;
                    }
                    let has_failed = self.issue_all().await.is_err();
                    check_at = if has_failed { Instant::now() + RETRY_INTERVAL } else { reread_at };
                    continue;
                }
            };
            check_at = check_at.min(Instant::now() + delay);
        }
    }

    /// Ensures that every fleet's Secret holds a current certificate, if this controller is the leader and has the CA.
    /// Logs each failure, and fails if there was any.
    async fn issue_all(&mut self) -> Result<(), ()> {
        let desired = Arc::clone(&self.desired.borrow_and_update());
        let current_tls = self.tls_state.borrow_and_update().clone();
        let is_leader = *self.leading.borrow_and_update();
        self.cached.retain(|fleet, (metadata, _)| desired.get(fleet) == Some(metadata));

        if !is_leader {
            return Ok(());
        }

        // Nothing is issued if there is no CA yet, or if the operator provides the certificates in files.
        let Some(issuer) = current_tls.as_ref().and_then(|current_tls| current_tls.ca.as_ref()) else {
            return Ok(());
        };

        let mut result = Ok(());
        for (fleet, metadata) in desired.iter() {
            if let Err(problem) = self.issue(issuer, fleet, metadata).await {
                tracing::warn!(fleet, "cannot write the fleet's client certificate: {problem}");
                result = Err(());
            }
        }
        result
    }

    /// Ensures that a fleet's Secret holds a current certificate.
    async fn issue(
        &mut self,
        issuer: &CertificateAuthority,
        fleet: &str,
        metadata: &Value,
    ) -> Result<(), String> {
        let now = SystemTime::now();
        // If the cached certificate is still good, no request is needed. `for_fleet` returns the certificate that it is given, unless that
        // has to be replaced.
        if let Some((_, cached)) = self.cached.get(fleet)
            && issuer.for_fleet(fleet, Some(cached.clone()), now).is_ok_and(|current| current == *cached)
        {
            return Ok(());
        }

        let secret =
            ManagedSecret::owned(self.client.clone(), metadata).map_err(|error| error.to_string())?;
        let observed = secret.read().await?;
        let existing = observed.as_ref().and_then(certificate_in);
        let issued = issuer.for_fleet(fleet, existing.clone(), now).map_err(|error| error.to_string())?;

        if existing.as_ref() != Some(&issued) {
            secret.write(observed.as_ref(), &issued.data()).await?;
        } else if let Some(observed) = &observed
            && let Err(problem) = secret.adopt(observed).await
        {
            // `adopt` restores the owner reference of a Secret that came from a backup. If that fails, the Secret still works.
            tracing::info!(fleet, "the restored Secret stays without an owner: {problem}");
        }

        self.cached.insert(fleet.to_owned(), (metadata.clone(), issued));
        Ok(())
    }
}

fn is_metadata_of(metadata: &Value, secret: &ObjectKey) -> bool {
    let field = |name| metadata.get(name).and_then(Value::as_str);
    field("namespace") == Some(&secret.namespace) && field("name") == Some(&secret.name)
}

/// Completes when a watched Secret is next reported as missing. Cancel safe.
async fn next_deletion(secret: &mut Option<SecretReceiver>) {
    if let Some(secret) = secret {
        while secret.changed().await.is_ok() {
            if matches!(*secret.borrow_and_update(), Some(None)) {
                return;
            }
        }
    }
    pending::<()>().await;
}

/// The certificate in a Secret. `None` if one of its parts is missing or is not text.
fn certificate_in(observed: &ObservedSecret) -> Option<IssuedCertificate> {
    let mut data = observed.data();
    let certificate = IssuedCertificate::read(|name| {
        let bytes = data.remove(name).ok_or(())?;
        String::from_utf8(bytes).map_err(drop)
    });
    certificate.ok()
}
