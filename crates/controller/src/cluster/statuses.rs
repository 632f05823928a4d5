//! What the statuses in the cluster shall be.

mod deferred;

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::ObjectKey;
use portcullis_api::status::{Condition, ConditionStatus, verdict};
use portcullis_cluster::{Client, Observation, PackedJson, StatusWriter};
use portcullis_resolve::Status;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::conditions::status_json;
use crate::reconciler::Control;
use deferred::Unsure;

/// How long a status that is about to change is kept back: the proxy says within milliseconds whether it serves, and
/// a controller that was started again has nothing to say that is not said already.
const PATIENCE: Duration = Duration::from_secs(1);

/// Tells the writer what it has to know.
pub(super) struct Statuses {
    writer: StatusWriter,
    /// Objects that were seen since it was last told what we want.
    seen: BTreeSet<ObjectKey>,
    /// Objects of whom the proxy has not said whether they are served.
    unsure: Unsure,
    /// Until when who serves may not have come back.
    expected: Instant,
}

impl Statuses {
    /// `controllers` are the names of the classes that are ours; `absence` is how long those who serve may take to
    /// come back to a controller that was started again.
    pub(super) fn start(
        client: Client,
        controllers: Vec<Arc<str>>,
        leading: watch::Receiver<bool>,
        absence: Duration,
    ) -> Self {
        let writer = StatusWriter::start(client, controllers, leading);
        let expected = Instant::now() + absence;
        Self { writer, seen: BTreeSet::new(), unsure: Unsure::default(), expected }
    }

    /// What the API server holds.
    pub(super) fn see(&mut self, seen: Vec<Observation>) {
        self.seen.extend(seen.iter().map(|seen| seen.key.clone()));
        self.writer.observe(seen);
    }

    /// What we want, of objects that were seen or judged anew: one of whom nothing is said may carry what we said
    /// before.
    pub(super) fn want(&mut self, control: &Control, judged: BTreeSet<ObjectKey>) {
        let mut objects = std::mem::take(&mut self.seen);
        objects.extend(judged);
        let now = Instant::now();
        let mut wanted = Vec::with_capacity(objects.len());
        for object in objects {
            let status = control.status(&object);
            if !status.is_some_and(awaits_the_proxy) {
                self.unsure.settle(&object);
            } else if self.unsure.keeps_back(&object, now, (now + PATIENCE).max(self.expected)) {
                continue;
            }
            wanted.push((object, status.map(|status| PackedJson::new(&status_json(status)))));
        }
        if !wanted.is_empty() {
            self.writer.set_desired(wanted);
        }
    }

    /// Waits until the proxy has kept somebody waiting for too long: what is known of them is said.
    pub(super) async fn overdue(&self) -> BTreeSet<ObjectKey> {
        match self.unsure.next() {
            Some(next) => sleep_until(next).await,
            None => return pending().await,
        }
        self.unsure.overdue(Instant::now())
    }
}

/// Whether it is not known yet if something is served.
fn awaits_the_proxy(status: &Status) -> bool {
    let is_unsure =
        |conditions: &[Condition]| verdict(conditions, "Programmed") == Some(&ConditionStatus::Unknown);
    let listeners = match status {
        Status::Gateway(status) if is_unsure(&status.conditions) => return true,
        Status::ListenerSet(status) if is_unsure(&status.conditions) => return true,
        Status::Gateway(status) => &status.listeners,
        Status::ListenerSet(status) => &status.listeners,
        Status::GatewayClass(_) | Status::Route(_) | Status::Policy(_) | Status::EnvoyProxy(_) => {
            return false;
        }
    };
    listeners.iter().any(|listener| is_unsure(&listener.conditions))
}
