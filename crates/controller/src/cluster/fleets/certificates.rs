//! The Secrets with the client certificate that the proxies of each fleet present to the xDS server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use portcullis_cluster::{Client, ManagedSecret, ObservedSecret};
use portcullis_fleet::ca::{CertificateAuthority, IssuedCertificate};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::sleep;

use super::server_tls::TlsReceiver;

/// How often certificates are checked for renewal.
const INTERVAL: Duration = Duration::from_secs(600);
/// The retry interval after an error.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The metadata of each fleet's Secret, by fleet name.
pub(super) type DesiredSecrets = BTreeMap<String, Value>;

/// Issues and renews the certificates while this controller is the leader.
pub(super) struct Certificates {
    client: Client,
    tls_state: TlsReceiver,
    leading: watch::Receiver<bool>,
    desired: watch::Receiver<Arc<DesiredSecrets>>,
    /// The last known content of each Secret, by fleet name.
    cached: BTreeMap<String, (Value, IssuedCertificate)>,
}

impl Certificates {
    /// Spawns the task on the current runtime. The sender sets the desired Secrets.
    pub(super) fn start(
        client: Client,
        tls_state: TlsReceiver,
        leading: watch::Receiver<bool>,
    ) -> watch::Sender<Arc<DesiredSecrets>> {
        let (desired_tx, desired) = watch::channel(Arc::default());
        tokio::spawn(Self { client, tls_state, leading, desired, cached: BTreeMap::new() }.run());
        desired_tx
    }

    async fn run(mut self) {
        loop {
            let desired = Arc::clone(&self.desired.borrow_and_update());
            let current_tls = self.tls_state.borrow_and_update().clone();
            let issuer = current_tls.as_ref().and_then(|current_tls| current_tls.ca.as_ref());
            let mut delay = INTERVAL;
            self.cached.retain(|fleet, (metadata, _)| desired.get(fleet) == Some(metadata));
            if let Some(issuer) = issuer.filter(|_| *self.leading.borrow_and_update()) {
                for (fleet, metadata) in desired.iter() {
                    if let Err(problem) = self.issue(issuer, fleet, metadata).await {
                        tracing::warn!(fleet, "cannot write the fleet's client certificate: {problem}");
                        delay = RETRY_INTERVAL;
                    }
                }
            }
            tokio::select! {
                changed = self.desired.changed() => if changed.is_err() { return },
                changed = self.tls_state.changed() => if changed.is_err() { return },
                changed = self.leading.changed() => if changed.is_err() { return },
                // Read the Secrets again, in case one was deleted.
                () = sleep(delay) => self.cached.clear(),
            }
        }
    }

    /// Ensures that a fleet's Secret holds a current certificate.
    async fn issue(
        &mut self,
        issuer: &CertificateAuthority,
        fleet: &str,
        metadata: &Value,
    ) -> Result<(), String> {
        let now = SystemTime::now();
        let cached = self.cached.get(fleet).map(|(_, issued)| issued.clone());
        // `for_fleet` returns the existing certificate unless it has to be replaced.
        let is_still_valid = |existing: &IssuedCertificate| {
            issuer.for_fleet(fleet, Some(existing.clone()), now).is_ok_and(|one| one == *existing)
        };
        if cached.as_ref().is_some_and(is_still_valid) {
            return Ok(());
        }
        let secret =
            ManagedSecret::owned(self.client.clone(), metadata).map_err(|error| error.to_string())?;
        let observed = secret.read().await?;
        let existing = observed.as_ref().and_then(issued);
        let issued = issuer.for_fleet(fleet, existing.clone(), now).map_err(|error| error.to_string())?;
        if existing.as_ref() != Some(&issued) {
            secret.write(observed.as_ref(), &issued.data()).await?;
        }
        self.cached.insert(fleet.to_owned(), (metadata.clone(), issued));
        Ok(())
    }
}

fn issued(observed: &ObservedSecret) -> Option<IssuedCertificate> {
    let mut data = observed.data();
    IssuedCertificate::read(|name| {
        data.remove(name).and_then(|bytes| String::from_utf8(bytes).ok()).ok_or(())
    })
    .ok()
}
