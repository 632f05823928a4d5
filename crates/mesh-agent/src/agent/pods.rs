//! Keeps the set of enrolled pods equal to the set that the proxy wants, and tells the proxy of each change.
//!
//! The proxy names the *desired* pods by UID, each with its *frontends*: the Service addresses (ClusterIP and port)
//! whose traffic must pass through the proxy. To *enrol* a pod is to create listeners in its network namespace, and an
//! nftables table that redirects connections for the frontends to those listeners. To *announce* a pod is to send its
//! listeners to the proxy.
//!
//! The agent finds a pod's namespace through the pod's processes, by scanning `/proc`. The processes also show when a
//! pod has ended.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use super::retry::Retry;
use super::session::{Namespaces, Notifier};
use crate::limits::{ENROL_TIME_SLICE, LIVENESS_INTERVAL, STARTUP_PERIOD};
use crate::pod::{self, EnrolError, Interception, Namespace, Node, Process};
use crate::protocol::Response;
use crate::{DesiredPods, Frontends, PodUid};

/// The pause after a scan of `/proc`, as a multiple of its duration. It bounds the CPU time on a large node.
const SCAN_PAUSE_FACTOR: u32 = 4;

/// An enrolled pod: one in whose network namespace connections are redirected to the proxy.
pub(super) struct Pod {
    pub(super) namespace: Arc<Namespace>,
    /// A process in the namespace. While it runs, the pod exists.
    pub(super) pid: u32,
    /// The pod's listeners and its nftables table. `None` once they have been handed over to the agent that replaces
    /// this one (the successor).
    pub(super) interception: Option<Interception>,
    /// Whether the connected proxy has got the listeners.
    is_announced: bool,
}

impl Pod {
    pub(super) fn new(namespace: Namespace, pid: u32, interception: Interception) -> Self {
        Self { namespace: Arc::new(namespace), pid, interception: Some(interception), is_announced: false }
    }

    /// Sends the pod's listeners to the proxy, unless it has them already or they have been handed over.
    fn announce(&mut self, uid: &PodUid, notifier: &Notifier) {
        let Some(interception) = &self.interception else { return };
        if self.is_announced {
            return;
        }
        self.is_announced = true;

        let listeners = interception.listeners().descriptors();
        notifier.send(&Response::Enrolled { pod: uid.clone(), listeners: listeners.len() }, &listeners);
    }

    /// Redirects the pod's new connections to exactly these frontends. Does nothing once the pod has been handed over.
    fn redirect(&mut self, frontends: &Frontends) -> Result<(), EnrolError> {
        let Some(interception) = &mut self.interception else { return Ok(()) };
        interception.redirect(&self.namespace, frontends)
    }
}

/// The pods that the proxy wants enrolled, and those that are.
pub(super) struct Pods {
    pub(super) node: Node,
    /// The namespaces of the enrolled pods, shared with the thread that creates the proxy's upstream sockets.
    pub(super) namespaces: Namespaces,
    notifier: Notifier,
    desired: DesiredPods,
    enrolled: BTreeMap<PodUid, Pod>,
    /// The pods that are yet to be enrolled, because no process of theirs was found or their enrolment failed.
    waiting: BTreeMap<PodUid, Retry>,
    /// The pods that were enrolled until they ceased to be desired a short while ago, each with the time of its removal.
    ///
    /// A proxy that restarts from its saved configuration lacks the newest pods for a moment, so those pods are removed
    /// and then enrolled again. Enrolling a pod that is younger than `STARTUP_PERIOD` normally aborts its open connections.
    /// The pods in this map are spared that.
    recently_removed: BTreeMap<PodUid, Instant>,
    /// The earliest time for the next scan of `/proc` for waiting pods.
    next_scan: Instant,
    next_liveness_check: Instant,
    /// Whether an unreadable process has been logged. It is logged only once, since every scan would find it again.
    has_logged_unreadable: bool,
}

impl Pods {
    pub(super) fn new(node: Node) -> Self {
        Self {
            node,
            namespaces: Namespaces::default(),
            notifier: Notifier::default(),
            desired: DesiredPods::new(),
            enrolled: BTreeMap::new(),
            waiting: BTreeMap::new(),
            recently_removed: BTreeMap::new(),
            next_scan: Instant::now(),
            next_liveness_check: Instant::now(),
            has_logged_unreadable: false,
        }
    }

    pub(super) fn enrolled(&self) -> &BTreeMap<PodUid, Pod> {
        &self.enrolled
    }

    /// Reports to another proxy from now on. That proxy knows nothing yet, so every pod and every failure is reported
    /// again.
    pub(super) fn set_notifier(&mut self, notifier: Notifier) {
        self.notifier = notifier;

        // Forget which failures were reported. `redirect` puts these pods back among the waiting ones.
        self.waiting.clear();
        for pod in self.enrolled.values_mut() {
            pod.is_announced = false;
        }
    }

    /// Replaces the desired pods, and removes those that are no longer desired. New ones are enrolled by `redirect`.
    pub(super) fn set_desired(&mut self, desired: DesiredPods) {
        self.desired = desired;
        let tracked = self.enrolled.keys().chain(self.waiting.keys());
        let undesired: Vec<PodUid> =
            tracked.filter(|uid| !self.desired.contains_key(*uid)).cloned().collect();

        // A pod that was removed longer ago than this is too old to have its connections aborted, so it needs no entry.
        self.recently_removed.retain(|_, removed| removed.elapsed() <= STARTUP_PERIOD);
        for uid in &undesired {
            if self.enrolled.contains_key(uid) {
                self.recently_removed.insert(uid.clone(), Instant::now());
            }
            self.remove(uid);
        }
    }

    /// Replaces all enrolled pods with those that the previous agent has handed over. Pods that are not desired are
    /// dropped.
    pub(super) fn inherit(&mut self, pods: Vec<(PodUid, Pod)>) {
        for uid in self.enrolled.keys().cloned().collect::<Vec<_>>() {
            self.remove(&uid);
        }
        for (uid, pod) in pods {
            if self.desired.contains_key(&uid) {
                self.insert(uid, pod);
            }
        }
    }

    /// Drops every pod's interception, which a successor now has, and tells the proxy. The namespaces are kept, for the
    /// draining proxy's upstream sockets.
    pub(super) fn mark_handed_over(&mut self) {
        for (uid, pod) in &mut self.enrolled {
            let was_intercepted = pod.interception.take().is_some();
            if was_intercepted && pod.is_announced {
                self.notifier.send(&Response::HandedOver { pod: uid.clone() }, &[]);
            }
        }
    }

    /// Applies the desired state: updates the frontends of the enrolled pods, and enrols the waiting pods that are due.
    /// Returns the time of the next attempt at an enrolment, or `None` if no pod is waiting.
    pub(super) fn redirect(&mut self) -> Option<Instant> {
        // First announce the pods whose connections are already being redirected. Those connections are queueing at the
        // listeners, and must not wait for the loop below to update the tables of all pods.
        for (uid, pod) in &mut self.enrolled {
            if pod.interception.as_ref().is_some_and(Interception::is_redirecting) {
                pod.announce(uid, &self.notifier);
            }
        }

        let mut failures = Vec::new();
        for (uid, frontends) in &self.desired {
            let Some(pod) = self.enrolled.get_mut(uid) else {
                self.waiting.entry(uid.clone()).or_insert_with(Retry::new);
                continue;
            };
            match pod.redirect(frontends) {
                Ok(()) => pod.announce(uid, &self.notifier),
                Err(error) => failures.push((uid.clone(), error)),
            }
        }
        self.retry_enrolled(failures);

        if self.next_enrolment().is_some_and(|due| due <= Instant::now()) {
            self.enrol_waiting();
        }
        self.next_enrolment()
    }

    /// Stops redirecting new connections, by emptying each pod's frontends. The nftables tables stay, because the
    /// connections that were already redirected still need their addresses translated.
    pub(super) fn stop_redirecting(&mut self) {
        let no_frontends = Frontends::default();
        let mut failures = Vec::new();
        for (uid, pod) in &mut self.enrolled {
            if let Err(error) = pod.redirect(&no_frontends) {
                failures.push((uid.clone(), error));
            }
        }
        self.retry_enrolled(failures);
    }

    /// Resets the connections that wait at the pods' listeners, for when no proxy will accept them.
    pub(super) fn reset_queued_connections(&self) {
        for interception in self.enrolled.values().filter_map(|pod| pod.interception.as_ref()) {
            interception.listeners().reset_queued();
        }
    }

    /// Removes the pods that have no process in their namespace any more. Returns the time of the next check.
    pub(super) fn remove_ended(&mut self) -> Instant {
        if Instant::now() < self.next_liveness_check {
            return self.next_liveness_check;
        }
        self.next_liveness_check = Instant::now() + LIVENESS_INTERVAL;

        // Only one process of each pod is tracked. If that process has ended, the pod may still have others. So scan for
        // another process to track, and remove the pod only if there is none.
        let without_tracked_process: Vec<PodUid> = self
            .enrolled
            .iter()
            .filter(|(_, pod)| !pod.namespace.contains(pod.pid))
            .map(|(uid, _)| uid.clone())
            .collect();
        if !without_tracked_process.is_empty()
            && let Some(processes_by_pod) = self.scan()
        {
            for uid in &without_tracked_process {
                let Some(pod) = self.enrolled.get_mut(uid) else { continue };
                let processes: &[Process] = processes_by_pod.get(&**uid).map_or(&[], Vec::as_slice);
                match processes.iter().find(|process| pod.namespace.contains(process.pid)) {
                    Some(process) => pod.pid = process.pid,
                    None => self.remove(uid),
                }
            }
        }
        self.next_liveness_check
    }

    /// When the next waiting pod is due and a scan is allowed. `None` if no pod is waiting.
    fn next_enrolment(&self) -> Option<Instant> {
        self.waiting.values().map(|retry| retry.due.max(self.next_scan)).min()
    }

    /// Lists the node's processes by pod UID, and sets the earliest time of the next scan. `None` if they cannot be
    /// listed, which is logged.
    fn scan(&mut self) -> Option<BTreeMap<String, Vec<Process>>> {
        let start = Instant::now();
        let scan = match pod::scan() {
            Ok(scan) => scan,
            Err(error) => {
                tracing::warn!(%error, "cannot list the node's processes");
                self.next_scan = Instant::now() + LIVENESS_INTERVAL;
                return None;
            }
        };
        let pause = start.elapsed() * SCAN_PAUSE_FACTOR;
        self.next_scan = Instant::now() + pause.min(LIVENESS_INTERVAL);

        if !self.has_logged_unreadable
            && let Some((pid, error)) = scan.unreadable.first_key_value()
        {
            self.has_logged_unreadable = true;
            let processes = scan.unreadable.len();
            tracing::warn!(processes, pid, %error, "skipping unreadable processes; a pod that has no others stays pending");
        }
        Some(scan.pods)
    }

    /// Enrols the waiting pods that are due, the most overdue first. It stops after `ENROL_TIME_SLICE`, so that the main
    /// loop can do its other work.
    fn enrol_waiting(&mut self) {
        let Some(processes_by_pod) = self.scan() else { return };
        let start = Instant::now();
        let mut due_pods: Vec<(Instant, PodUid)> = self
            .waiting
            .iter()
            .filter(|(_, retry)| retry.due <= start)
            .map(|(uid, retry)| (retry.due, uid.clone()))
            .collect();
        due_pods.sort();

        for (_, uid) in due_pods {
            if start.elapsed() >= ENROL_TIME_SLICE {
                break;
            }
            let processes: &[Process] = processes_by_pod.get(&*uid).map_or(&[], Vec::as_slice);
            match self.enrol(&uid, processes) {
                Ok(Some(pod)) => self.insert(uid, pod),
                Ok(None) => self.waiting.entry(uid).or_insert_with(Retry::new).after_no_process(),
                Err(error) => self.record_failure(uid, &error),
            }
        }
    }

    /// Sets up the redirection in a pod's network namespace, which it finds through the pod's `processes`. `None` if the
    /// pod is not desired, or its namespace is not found.
    fn enrol(&self, uid: &str, processes: &[Process]) -> Result<Option<Pod>, EnrolError> {
        let Some(frontends) = self.desired.get(uid) else { return Ok(None) };
        let Some((namespace, process)) = self.node.find(processes)? else { return Ok(None) };
        let mut interception = Interception::create(&namespace)?;
        interception.redirect(&namespace, frontends)?;

        // Connections that the pod opened before now bypass the proxy. In a pod that has just started they are aborted,
        // so that they are opened again through the proxy. In an older pod they may carry real work, and are left open.
        let has_just_started = process.age <= STARTUP_PERIOD && !self.recently_removed.contains_key(uid);
        if let Err(error) = pod::handle_unrouted(uid, has_just_started, &namespace, &interception, frontends)
        {
            tracing::warn!(pod = uid, %error, "cannot list or abort connections opened before enrolment");
        }
        tracing::info!(pod = uid, "pod enrolled");
        Ok(Some(Pod::new(namespace, process.pid, interception)))
    }

    /// Records a pod as enrolled, and sends its listeners to the proxy.
    fn insert(&mut self, uid: PodUid, mut pod: Pod) {
        self.waiting.remove(&uid);
        self.namespaces.insert(uid.clone(), pod.namespace.clone());
        pod.announce(&uid, &self.notifier);
        self.enrolled.insert(uid, pod);
    }

    /// Forgets a pod, and tells the proxy if it knows the pod as enrolled or as failed.
    fn remove(&mut self, uid: &PodUid) {
        self.namespaces.remove(uid);

        // Dropping the pod deletes its nftables table. Do that before telling the proxy, which then closes the pod's
        // listeners. Otherwise connections could be redirected to listeners that nobody accepts on.
        let mut was_announced = false;
        if let Some(pod) = self.enrolled.remove(uid) {
            tracing::info!(pod = &**uid, "pod removed");
            was_announced = pod.is_announced;
            drop(pod);
        }

        let has_failed = self.waiting.remove(uid).is_some_and(|retry| retry.reported.is_some());
        if was_announced || has_failed {
            self.notifier.send(&Response::Removed { pod: uid.clone() }, &[]);
        }
    }

    /// Removes the enrolled pods whose frontends could not be updated, and schedules their enrolment anew.
    fn retry_enrolled(&mut self, failures: Vec<(PodUid, EnrolError)>) {
        for (uid, error) in failures {
            self.remove(&uid);
            self.record_failure(uid, &error);
        }
    }

    /// Schedules another attempt to enrol a pod. Reports the error, unless it is the one that was reported last.
    fn record_failure(&mut self, uid: PodUid, error: &EnrolError) {
        let retry = self.waiting.entry(uid.clone()).or_insert_with(Retry::new);
        retry.after_error(error);

        let reason = error.to_string();
        if retry.reported.as_ref() != Some(&reason) {
            retry.reported = Some(reason.clone());
            tracing::warn!(pod = &*uid, reason, "cannot enrol pod");
            self.notifier.send(&Response::Failed { pod: uid, reason }, &[]);
        }
    }
}
