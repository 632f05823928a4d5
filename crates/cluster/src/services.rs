//! A Service for each of our Gateways, so that in-cluster clients can reach it by name.
//!
//! The Service has no selector; its EndpointSlices hold the Gateway's addresses. Both live in the Gateway's
//! namespace, are garbage-collected through an owner reference, and carry the labels and annotations of
//! `spec.infrastructure` (GEP-1762, GEP-1867). An object that the Gateway does not own is never modified, even if
//! its name matches.
//!
//! Read in this order: [`ServiceWriter`], `desired` (the objects), `names`, `diff` (the actions needed).

mod cluster_ips;
mod desired;
mod diff;
mod names;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{ChangeSet, ReportKey, Store};
use serde_json::Value;
use tokio::sync::{Semaphore, watch};
use tracing::warn;

use crate::requests::{self, ApiError};
use crate::write_tasks::{CancellationToken, WriteTasks};
use crate::writer::{FIELD_MANAGER, retry};
pub use cluster_ips::ClusterIpTracker;
use diff::{Action, SentAction};

/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 8;
/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Reconciles the Services of Gateways while this controller is the leader.
pub struct ServiceWriter {
    client: Client,
    controllers: Vec<Arc<str>>,
    leading: watch::Receiver<bool>,
    /// The objects that should exist.
    desired: HashSet<ObjectKey>,
    /// The last action for each object, and the object's state at that time.
    sent: HashMap<ObjectKey, SentAction>,
    tasks: WriteTasks<ObjectKey>,
    permits: Arc<Semaphore>,
}

impl ServiceWriter {
    /// Creates a writer without writing anything. `controllers` are the `controllerName`s of our classes.
    #[must_use]
    pub fn new(client: Client, controllers: Vec<Arc<str>>, leading: watch::Receiver<bool>) -> ServiceWriter {
        let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_REQUESTS));
        ServiceWriter {
            client,
            controllers,
            leading,
            desired: HashSet::new(),
            sent: HashMap::new(),
            tasks: WriteTasks::new(),
            permits,
        }
    }

    /// Whether these changes can affect the Services.
    #[must_use]
    pub fn is_affected_by(&self, changes: &ChangeSet) -> bool {
        let object = |key: &ObjectKey| match key.kind {
            Kind::Gateway | Kind::GatewayClass | Kind::ListenerSet | Kind::ClientTrafficPolicy => true,
            Kind::Service | Kind::EndpointSlice => self.desired.contains(key) || self.sent.contains_key(key),
            _ => false,
        };
        let report = |key: &ReportKey| !matches!(key, ReportKey::Refused(_) | ReportKey::Published);
        changes.objects.iter().any(object) || changes.reports.iter().any(report)
    }

    /// Compares the live objects with the desired ones, and starts the needed writes on the current runtime.
    ///
    /// Call it with a synced store, after each change that affects it and after each change of leadership.
    /// `accepted` says whether a ListenerSet is accepted; only the ports of accepted ones are exposed.
    pub fn update(&mut self, store: &Store, accepted: &dyn Fn(&ObjectKey) -> bool) {
        self.update_with_http3(store, accepted, &|_| Vec::new());
    }

    /// Like [`update`](Self::update). `http3_ports` returns the ports of a Gateway or ListenerSet on which a policy asks
    /// for HTTP/3, which are exposed for UDP too.
    pub fn update_with_http3(
        &mut self,
        store: &Store,
        accepted: &dyn Fn(&ObjectKey) -> bool,
        http3_ports: &dyn Fn(&ObjectKey) -> Vec<u16>,
    ) {
        if !*self.leading.borrow_and_update() {
            self.tasks.abort();
            self.sent.clear();
            return;
        }
        let (desired, sent) = (&mut self.desired, &mut self.sent);
        let actions = diff::actions(store, &self.controllers, accepted, http3_ports, desired, sent);
        self.tasks.retain(|key| sent.contains_key(key));
        for action in actions {
            self.tasks.spawn(action.key().clone(), |cancellation| {
                execute(
                    self.client.clone(),
                    Arc::clone(&self.permits),
                    self.leading.clone(),
                    cancellation,
                    action,
                )
            });
        }
    }
}

/// Retries until the action succeeds or is cancelled, another owner has the object, or leadership is lost.
async fn execute(
    client: Client,
    permits: Arc<Semaphore>,
    mut leading: watch::Receiver<bool>,
    mut cancellation: CancellationToken,
    action: Action,
) {
    let work = async {
        let mut delays = retry::delays();
        loop {
            let Some(Ok(permit)) = cancellation.wait(permits.acquire()).await else { return };
            let result = tokio::time::timeout(REQUEST_TIMEOUT, attempt(&client, &action)).await;
            drop(permit);
            match result.unwrap_or_else(|_| Err(ApiError::timeout(REQUEST_TIMEOUT))) {
                Ok(()) => return,
                // Another client won the race. The watch will report it, and the object is then reconciled again.
                Err(error @ (ApiError::Conflict | ApiError::NotFound)) => {
                    warn!(object = %action.key(), refusal = %error, "cannot write a Gateway's Service");
                    return;
                }
                Err(error) => {
                    warn!(object = %action.key(), refusal = %error, "cannot write a Gateway's Service, retrying");
                }
            }
            cancellation.wait(tokio::time::sleep(delays.next().unwrap_or(REQUEST_TIMEOUT))).await;
        }
    };
    tokio::select! {
        () = work => {}
        _ = leading.wait_for(|leading| !*leading) => {}
    }
}

async fn attempt(client: &Client, action: &Action) -> Result<(), ApiError> {
    let path = requests::path(action.key(), "v1");
    match action {
        Action::Create { body, .. } => {
            match requests::get::<Value>(client, &path).await {
                Err(ApiError::NotFound) => {}
                Err(error) => return Err(error),
                Ok(_) => return Err(ApiError::Conflict),
            }
            // Not forced, so that the fields of a concurrently created object are not taken over.
            requests::apply(client, &format!("{path}?fieldManager={FIELD_MANAGER}"), body).await
        }
        Action::Update { body, .. } => {
            requests::apply(client, &format!("{path}?fieldManager={FIELD_MANAGER}&force=true"), body).await
        }
        Action::Delete { uid, .. } => match requests::delete(client, &path, uid).await {
            Err(ApiError::NotFound) => Ok(()),
            other => other,
        },
    }
}
