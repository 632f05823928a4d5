//! Keeps the key for OIDC session cookies in a Secret, so that all replicas of the controller share it.
//!
//! Every replica watches the Secret, and creates it if it is missing. If several try at once, the API server lets only one succeed. An operator
//! can therefore replace the key by deleting the Secret.

use std::collections::BTreeMap;
use std::time::Duration;

use portcullis_cluster::{Client, ManagedSecret, ObservedSecret};
use portcullis_store::{Change, OidcKey};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{NAME, generate, parse, report};

/// How long the control loop waits for the key when it is first needed. A configuration without the key would reject all requests on routes with
/// OIDC. After a restart of the controller, that would break routes that the proxies are serving correctly.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The time between attempts to create the Secret.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

type KeyResult = Result<OidcKey, String>;

/// The Secret, and its watch once the key is needed.
pub(crate) struct KeySecret {
    secret: ManagedSecret,
    /// Names the Secret in messages.
    subject: String,
    latest: watch::Sender<Option<KeyResult>>,
    task: JoinSet<()>,
}

/// The changes of a [`KeySecret`].
pub(crate) struct KeyUpdates(watch::Receiver<Option<KeyResult>>);

impl KeySecret {
    /// Creates the handle and the receiver of its changes, without sending a request yet.
    pub(crate) fn new(client: Client, namespace: &str, name: &str) -> (KeySecret, KeyUpdates) {
        let (latest, updates) = watch::channel(None);
        let secret = ManagedSecret::new(client, namespace, name);
        let subject = format!("Secret {namespace}/{name}");
        (KeySecret { secret, subject, latest, task: JoinSet::new() }, KeyUpdates(updates))
    }

    /// Starts the watch and returns its first result. `None` if it was already started, or has no result within `FIRST_READ_TIMEOUT`.
    pub(super) async fn start(&mut self) -> Option<KeyResult> {
        if !self.task.is_empty() {
            return None;
        }

        let mut updates = self.latest.subscribe();
        self.task.spawn(maintain(self.secret.clone(), self.subject.clone(), self.latest.clone()));
        match timeout(FIRST_READ_TIMEOUT, updates.changed()).await {
            Ok(Ok(())) => self.latest.borrow().clone(),
            Ok(Err(_)) | Err(_) => None,
        }
    }
}

impl KeyUpdates {
    /// Waits for the key to change. Returns the change that puts the new key, or the error, into the store. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Change> {
        self.0.changed().await.ok()?;
        self.0.borrow().clone().map(report)
    }
}

/// Publishes the key whenever the Secret changes, and creates the Secret while it is missing.
async fn maintain(secret: ManagedSecret, subject: String, latest: watch::Sender<Option<KeyResult>>) {
    let mut watch = secret.watch();
    loop {
        // The outer `None` means that the Secret has not been read yet; the inner one, that it does not exist.
        let observed = watch.borrow_and_update().clone();
        if let Some(observed) = &observed {
            let key = match observed {
                Some(observed) => key_of(observed),
                None => create(&secret).await,
            };
            latest.send_replace(Some(key.map_err(|error| format!("{subject}: {error}"))));
        }

        tokio::select! {
            changed = watch.changed() => if changed.is_err() { return },
            () = sleep(RETRY_INTERVAL), if observed == Some(None) => {}
        }
    }
}

/// Tries to create the Secret, and returns the key that it then holds. If another controller was faster, that is the other controller's key.
async fn create(secret: &ManagedSecret) -> KeyResult {
    let written = secret.write(None, &BTreeMap::from([(NAME, generate()?)])).await;
    if written.is_ok() {
        tracing::info!("created the key for OIDC sessions");
    }
    match secret.read().await? {
        Some(observed) => key_of(&observed),
        // The caller puts "Secret NAMESPACE/NAME: " before each error.
        None => Err(written.err().unwrap_or_else(|| "it was deleted".to_owned())),
    }
}

fn key_of(observed: &ObservedSecret) -> KeyResult {
    let data = observed.data();
    let content = data.get(NAME).ok_or_else(|| format!("it has no entry {NAME}"))?;
    parse(content)
}
