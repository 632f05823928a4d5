//! [`WorkQueue`]: the task that tracks every object and decides whose status to write next.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jiff::{Timestamp, Unit};
use kube::Client;
use portcullis_api::{Kind, ObjectKey};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, warn};

use super::entry::{DesiredStatus, Entry};
use super::task::{Task, TaskResult, perform};
use super::{Message, WriteCounts};
use crate::Observation;
use crate::contention::Contention;
use crate::requests::ApiError;
use crate::statuses::{MergeContext, PrunedFields};

/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// The number of objects compared before yielding to other tasks.
const BURST: usize = 64;
/// The minimum interval between warnings about the same error for the same kind.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The state of the task behind a `StatusWriter`.
pub(super) struct WorkQueue {
    client: Client,
    controllers: Arc<[Arc<str>]>,
    leading: watch::Receiver<bool>,
    counts_sender: watch::Sender<WriteCounts>,
    objects: HashMap<ObjectKey, Entry>,
    /// Objects to compare, in order.
    queue: VecDeque<ObjectKey>,
    /// Objects to requeue after a backoff.
    delayed: BTreeSet<(Instant, ObjectKey)>,
    requests: JoinSet<(ObjectKey, TaskResult)>,
    contention: Contention,
    /// The status fields that the API server drops because the installed CRD lacks them, by kind and version.
    pruned: HashMap<(Kind, &'static str), PrunedFields>,
    /// When each error was last logged as a warning, by kind and HTTP status.
    last_warnings: HashMap<(Kind, u16), Instant>,
}

impl WorkQueue {
    pub(super) fn new(
        client: Client,
        controllers: Vec<Arc<str>>,
        leading: watch::Receiver<bool>,
        counts_sender: watch::Sender<WriteCounts>,
    ) -> WorkQueue {
        WorkQueue {
            client,
            controllers: controllers.into(),
            leading,
            counts_sender,
            objects: HashMap::new(),
            queue: VecDeque::new(),
            delayed: BTreeSet::new(),
            requests: JoinSet::new(),
            contention: Contention::new("statuses"),
            pruned: HashMap::new(),
            last_warnings: HashMap::new(),
        }
    }

    /// Runs until the inbox is closed.
    pub(super) async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<Message>) {
        let mut messages = Vec::new();

        // This makes the first iteration handle the current leadership.
        self.leading.mark_changed();
        loop {
            let next_due = self.delayed.first().map(|(at, _)| *at);
            tokio::select! {
                biased;
                changed = self.leading.changed() => match changed {
                    Ok(()) => self.leadership_changed(),
                    Err(_) => return,
                },
                Some(Ok((key, result))) = self.requests.join_next() => self.finish(&key, result),
                received = inbox.recv_many(&mut messages, BURST) => {
                    if received == 0 {
                        return;
                    }
                    for message in messages.drain(..) {
                        self.handle(message);
                    }
                }
                () = sleep_until(next_due.unwrap_or_else(Instant::now)), if next_due.is_some() => self.requeue_due(),
                () = tokio::task::yield_now(), if self.has_work() => {}
            }
            self.start_requests();
            self.publish_pending();
        }
    }

    fn is_leading(&self) -> bool {
        *self.leading.borrow()
    }

    fn has_work(&self) -> bool {
        self.is_leading() && !self.queue.is_empty() && self.requests.len() < MAX_CONCURRENT_REQUESTS
    }

    /// Starts afresh after a change of leadership. A new leader compares every object. A former leader aborts its
    /// requests.
    fn leadership_changed(&mut self) {
        self.requests = JoinSet::new();
        self.queue.clear();
        self.delayed.clear();

        let leading = *self.leading.borrow_and_update();
        for (key, entry) in &mut self.objects {
            entry.in_flight = false;
            entry.delays = None;
            entry.queued = leading;
            if leading {
                self.queue.push_back(key.clone());
            }
        }
    }

    fn handle(&mut self, message: Message) {
        match message {
            Message::Observed(observations) => {
                for observation in observations {
                    self.observe(observation);
                }
            }
            Message::Desired(desired) => {
                for (key, status) in desired {
                    let desired = status.map_or(DesiredStatus::Absent, DesiredStatus::Status);
                    self.objects.entry(key.clone()).or_default().set_desired(desired);
                    self.enqueue(key);
                }
            }
        }
    }

    fn observe(&mut self, Observation { key, held: observed }: Observation) {
        let entry = self.objects.entry(key.clone()).or_default();
        match observed {
            Some(observed) => entry.observe(observed),
            None => entry.mark_deleted(),
        }
        if key.kind == Kind::GatewayClass {
            self.reconsider_addresses();
        }
        self.enqueue(key);
    }

    /// Requeues the Gateways whose status we removed except for the addresses, because their class was missing or invalid. Now that a class
    /// has changed, it may turn out to be another controller's, and then the addresses must go too.
    fn reconsider_addresses(&mut self) {
        let mut gateways = Vec::new();
        for (key, entry) in &mut self.objects {
            if entry.reconsider_addresses() {
                gateways.push(key.clone());
            }
        }
        for key in gateways {
            self.enqueue(key);
        }
    }

    /// Queues an object to be compared, if this controller leads. Drops its entry instead if that is obsolete.
    fn enqueue(&mut self, key: ObjectKey) {
        let leading = self.is_leading();
        let Some(entry) = self.objects.get_mut(&key) else { return };
        if entry.is_obsolete() {
            self.objects.remove(&key);
        } else if leading && !entry.queued {
            entry.queued = true;
            self.queue.push_back(key);
        }
    }

    /// Requeues the objects whose backoff has elapsed.
    fn requeue_due(&mut self) {
        let now = Instant::now();
        while self.delayed.first().is_some_and(|(at, _)| *at <= now) {
            if let Some((_, key)) = self.delayed.pop_first() {
                self.enqueue(key);
            }
        }
    }

    /// Starts requests for the objects at the front of the queue.
    fn start_requests(&mut self) {
        let now = Timestamp::now();
        // Conditions store whole seconds.
        let transition_time = now.round(Unit::Second).unwrap_or(now).to_string();
        for _ in 0..BURST {
            if !self.has_work() {
                return;
            }
            if let Some(key) = self.queue.pop_front() {
                self.reconcile(key, &transition_time);
            }
        }
    }

    /// Compares an object's live and desired status, and starts the request that is needed, if any.
    fn reconcile(&mut self, key: ObjectKey, now: &str) {
        let Some(entry) = self.objects.get_mut(&key) else { return };
        entry.queued = false;
        if entry.in_flight {
            return; // the object is queued again when its request has finished
        }

        let nothing_pruned = PrunedFields::default();
        let version = entry.observed.as_ref().map_or("", |observed| observed.version);
        let pruned = self.pruned.get(&(key.kind, version)).unwrap_or(&nothing_pruned);
        let context = MergeContext { controllers: &self.controllers, now, pruned };
        let Some(task) = entry.task(&key, &context) else { return };

        // A write that something keeps undoing is delayed.
        let intent = entry.intent(&key);
        if matches!(task, Task::Put { .. })
            && let Some(until) = self.contention.delayed_until(&intent)
        {
            self.delayed.insert((until, key));
            return;
        }

        entry.start_request();
        let request = perform(self.client.clone(), key.clone(), task, Arc::clone(&self.controllers));
        let contention = self.contention.clone();
        self.requests.spawn(async move {
            let result = request.await;
            if matches!(result, TaskResult::Written { .. }) {
                contention.record(intent);
            }
            (key, result)
        });
    }

    /// Records the result of a request, and queues the object again: at once, or after a backoff.
    fn finish(&mut self, key: &ObjectKey, result: TaskResult) {
        let Some(entry) = self.objects.get_mut(key) else { return };
        entry.in_flight = false;

        let mut delay = None;
        match result {
            TaskResult::Written { status, observed } => {
                let pruned = self.pruned.entry((key.kind, observed.version)).or_default();
                entry.record_write(&status, observed, pruned);
                self.counts_sender.send_modify(|counts| counts.written += 1);
            }
            TaskResult::Read(observed) => entry.record_read(observed),
            TaskResult::NothingToWithdraw(observed) => entry.record_withdrawal(observed),
            TaskResult::AddressesKept(observed) => entry.record_kept_addresses(observed),
            // We wanted to remove our status, but a fresh read shows that the object is still ours. Our cache is probably lagging.
            TaskResult::Failed(ApiError::Unconfirmed(why)) => {
                delay = entry.record_failure();
                debug!(object = %key, "the status is kept: {why}");
            }
            // A 404 does not prove a deletion, because a freshly started API server may not know the kind yet. So we retry. If the object
            // was really deleted, the watch will say so, and that ends the retries.
            TaskResult::NotFound => delay = entry.record_failure(),
            TaskResult::Conflict => {
                delay = entry.record_conflict();
                self.counts_sender.send_modify(|counts| counts.conflicts += 1);
            }
            TaskResult::Failed(error) => {
                delay = entry.record_failure();
                self.counts_sender.send_modify(|counts| counts.failures += 1);
                self.log_failure(key, &error);
            }
        }

        match delay {
            Some(delay) => {
                self.delayed.insert((Instant::now() + delay, key.clone()));
            }
            None => self.enqueue(key.clone()),
        }
    }

    /// Logs a failed write. An error such as a missing permission affects every object of a kind. So each combination of kind
    /// and HTTP status gets at most one warning per `WARNING_INTERVAL`, and the other failures are logged at debug level.
    fn log_failure(&mut self, key: &ObjectKey, error: &ApiError) {
        let now = Instant::now();
        let last = self.last_warnings.get(&(key.kind, error.code()));
        if last.is_some_and(|last| now.duration_since(*last) < WARNING_INTERVAL) {
            debug!(object = %key, refusal = %error, "cannot write the status");
            return;
        }
        self.last_warnings.insert((key.kind, error.code()), now);
        warn!(object = %key, refusal = %error, "cannot write the status, retrying");
    }

    fn publish_pending(&self) {
        let pending = self.queue.len() + self.requests.len() + self.delayed.len();
        self.counts_sender.send_if_modified(|counts| {
            let has_changed = counts.pending != pending;
            counts.pending = pending;
            has_changed
        });
    }
}
