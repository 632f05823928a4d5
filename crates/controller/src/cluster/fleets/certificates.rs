//! The Secrets with the client certificate of each fleet.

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
    trust: TlsReceiver,
    leading: watch::Receiver<bool>,
    wanted: watch::Receiver<Arc<DesiredSecrets>>,
    /// The last known content of each Secret, by fleet name.
    known: BTreeMap<String, (Value, IssuedCertificate)>,
}

impl Certificates {
    /// Spawns the task on the current runtime. The sender sets the desired Secrets.
    pub(super) fn start(
        client: Client,
        trust: TlsReceiver,
        leading: watch::Receiver<bool>,
    ) -> watch::Sender<Arc<DesiredSecrets>> {
        let (want, wanted) = watch::channel(Arc::default());
        tokio::spawn(Self { client, trust, leading, wanted, known: BTreeMap::new() }.run());
        want
    }

    async fn run(mut self) {
        loop {
            let wanted = Arc::clone(&self.wanted.borrow_and_update());
            let trusted = self.trust.borrow_and_update().clone();
            let authority = trusted.as_ref().and_then(|trusted| trusted.ca.as_ref());
            let mut pause = INTERVAL;
            self.known.retain(|fleet, (metadata, _)| wanted.get(fleet) == Some(metadata));
            if let Some(authority) = authority.filter(|_| *self.leading.borrow_and_update()) {
                for (fleet, metadata) in wanted.iter() {
                    if let Err(problem) = self.issue(authority, fleet, metadata).await {
                        tracing::warn!(fleet, "cannot write the fleet's client certificate: {problem}");
                        pause = RETRY_INTERVAL;
                    }
                }
            }
            tokio::select! {
                changed = self.wanted.changed() => if changed.is_err() { return },
                changed = self.trust.changed() => if changed.is_err() { return },
                changed = self.leading.changed() => if changed.is_err() { return },
                // Read the Secrets again, in case one was deleted.
                () = sleep(pause) => self.known.clear(),
            }
        }
    }

    /// Ensures that a fleet's Secret holds a current certificate.
    async fn issue(
        &mut self,
        authority: &CertificateAuthority,
        fleet: &str,
        metadata: &Value,
    ) -> Result<(), String> {
        let now = SystemTime::now();
        let known = self.known.get(fleet).map(|(_, issued)| issued.clone());
        let still = |has: &IssuedCertificate| {
            authority.for_fleet(fleet, Some(has.clone()), now).is_ok_and(|one| one == *has)
        };
        if known.as_ref().is_some_and(still) {
            return Ok(());
        }
        let secret =
            ManagedSecret::owned(self.client.clone(), metadata).map_err(|error| error.to_string())?;
        let held = secret.read().await?;
        let has = held.as_ref().and_then(issued);
        let issued = authority.for_fleet(fleet, has.clone(), now).map_err(|error| error.to_string())?;
        if has.as_ref() != Some(&issued) {
            secret.write(held.as_ref(), &issued.data()).await?;
        }
        self.known.insert(fleet.to_owned(), (metadata.clone(), issued));
        Ok(())
    }
}

fn issued(held: &ObservedSecret) -> Option<IssuedCertificate> {
    let mut data = held.data();
    IssuedCertificate::read(|name| {
        data.remove(name).and_then(|bytes| String::from_utf8(bytes).ok()).ok_or(())
    })
    .ok()
}
