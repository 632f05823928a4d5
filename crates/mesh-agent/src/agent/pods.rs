//! Reconciles the enrolled pods with the desired ones and with the node's processes, and reports to the proxy.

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

pub(super) struct Pod {
    pub(super) namespace: Arc<Namespace>,
    /// A process in the namespace. While it runs, the pod exists.
    pub(super) pid: u32,
    /// `None` once a successor has it.
    pub(super) interception: Option<Interception>,
    /// Whether the connected proxy has got the listeners.
    is_announced: bool,
}

impl Pod {
    pub(super) fn new(namespace: Namespace, pid: u32, interception: Interception) -> Self {
        Self { namespace: Arc::new(namespace), pid, interception: Some(interception), is_announced: false }
    }

    fn announce(&mut self, uid: &PodUid, notifier: &Notifier) {
        if let Some(interception) = &self.interception
            && !std::mem::replace(&mut self.is_announced, true)
        {
            let listeners = interception.listeners().descriptors();
            notifier.send(&Response::Enrolled { pod: uid.clone(), listeners: listeners.len() }, &listeners);
        }
    }

    fn redirect(&mut self, frontends: &Frontends) -> Result<(), EnrolError> {
        self.interception
            .as_mut()
            .map_or(Ok(()), |interception| interception.redirect(&self.namespace, frontends))
    }
}

pub(super) struct Pods {
    pub(super) node: Node,
    pub(super) namespaces: Namespaces,
    notifier: Notifier,
    desired: DesiredPods,
    enrolled: BTreeMap<PodUid, Pod>,
    waiting: BTreeMap<PodUid, Retry>,
    /// When enrolled pods ceased to be desired. A proxy that restarts from its saved configuration lacks the newest
    /// pods for a moment, and their connections must survive the second enrolment.
    recently_removed: BTreeMap<PodUid, Instant>,
    next_scan: Instant,
    next_liveness_check: Instant,
    /// Whether an unreadable process has been logged. Every scan would find it again.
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

    /// Reports to another proxy from now on, which knows nothing yet.
    pub(super) fn set_notifier(&mut self, notifier: Notifier) {
        self.notifier = notifier;
        self.waiting.clear();
        for pod in self.enrolled.values_mut() {
            pod.is_announced = false;
        }
    }

    pub(super) fn set_desired(&mut self, desired: DesiredPods) {
        self.desired = desired;
        let known = self.enrolled.keys().chain(self.waiting.keys());
        let undesired: Vec<PodUid> = known.filter(|uid| !self.desired.contains_key(*uid)).cloned().collect();
        self.recently_removed.retain(|_, removed| removed.elapsed() <= STARTUP_PERIOD);
        for uid in &undesired {
            if self.enrolled.contains_key(uid) {
                self.recently_removed.insert(uid.clone(), Instant::now());
            }
            self.remove(uid);
        }
    }

    /// Replaces all pods with a predecessor's, as far as they are desired.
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

    /// Keeps only the namespaces, for the draining proxy's upstream sockets.
    pub(super) fn mark_handed_over(&mut self) {
        for (uid, pod) in &mut self.enrolled {
            if pod.interception.take().is_some() && pod.is_announced {
                self.notifier.send(&Response::HandedOver { pod: uid.clone() }, &[]);
            }
        }
    }

    /// Applies the desired state. Returns when there is more to do, if ever.
    pub(super) fn redirect(&mut self) -> Option<Instant> {
        // Connections are queueing at these listeners, and must not wait for the tables of all pods.
        for (uid, pod) in &mut self.enrolled {
            if pod.interception.as_ref().is_some_and(Interception::is_redirecting) {
                pod.announce(uid, &self.notifier);
            }
        }
        let mut failures = Vec::new();
        for (uid, frontends) in &self.desired {
            match self.enrolled.get_mut(uid).map(|pod| pod.redirect(frontends).map(|()| pod)) {
                Some(Ok(pod)) => pod.announce(uid, &self.notifier),
                Some(Err(error)) => failures.push((uid.clone(), error)),
                None => drop(self.waiting.entry(uid.clone()).or_insert_with(Retry::new)),
            }
        }
        self.fail_enrolled(failures);
        if self.next_enrolment().is_some_and(|due| due <= Instant::now()) {
            self.enrol_waiting();
        }
        self.next_enrolment()
    }

    /// Empties the sets. The tables stay, since open connections need their NAT.
    pub(super) fn stop_redirecting(&mut self) {
        let none = Frontends::default();
        let results = self.enrolled.iter_mut().map(|(uid, pod)| (uid, pod.redirect(&none)));
        let failures = results.filter_map(|(uid, result)| Some((uid.clone(), result.err()?))).collect();
        self.fail_enrolled(failures);
    }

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
        let suspects = self.enrolled.iter().filter(|(_, pod)| !pod.namespace.contains(pod.pid));
        let suspects: Vec<PodUid> = suspects.map(|(uid, _)| uid.clone()).collect();
        if !suspects.is_empty()
            && let Some(processes) = self.scan()
        {
            for uid in &suspects {
                let Some(pod) = self.enrolled.get_mut(uid) else { continue };
                let mut processes = processes.get(&**uid).into_iter().flatten();
                match processes.find(|process| pod.namespace.contains(process.pid)) {
                    Some(process) => pod.pid = process.pid,
                    None => self.remove(uid),
                }
            }
        }
        self.next_liveness_check
    }

    fn next_enrolment(&self) -> Option<Instant> {
        self.waiting.values().map(|retry| retry.due.max(self.next_scan)).min()
    }

    fn scan(&mut self) -> Option<BTreeMap<String, Vec<Process>>> {
        let start = Instant::now();
        let result =
            pod::scan().inspect_err(|error| tracing::warn!(%error, "cannot list the node's processes"));
        let pause = if result.is_ok() { start.elapsed() * SCAN_PAUSE_FACTOR } else { LIVENESS_INTERVAL };
        self.next_scan = Instant::now() + pause.min(LIVENESS_INTERVAL);
        let scan = result.ok()?;
        if let Some((pid, error)) = scan.unreadable.first_key_value()
            && !std::mem::replace(&mut self.has_logged_unreadable, true)
        {
            let processes = scan.unreadable.len();
            tracing::warn!(processes, pid, %error, "skipping unreadable processes; a pod that has no others stays pending");
        }
        Some(scan.pods)
    }

    fn enrol_waiting(&mut self) {
        let Some(processes) = self.scan() else { return };
        let start = Instant::now();
        let due = self.waiting.iter().filter(|(_, retry)| retry.due <= start);
        let mut due: Vec<_> = due.map(|(uid, retry)| (retry.due, uid.clone())).collect();
        due.sort();
        for (_, uid) in due.into_iter().take_while(|_| start.elapsed() < ENROL_TIME_SLICE) {
            match self.enrol(&uid, processes.get(&*uid).map_or(&[], Vec::as_slice)) {
                Ok(Some(pod)) => self.insert(uid, pod),
                Ok(None) => self.waiting.entry(uid).or_insert_with(Retry::new).after_no_process(),
                Err(error) => self.fail(uid, &error),
            }
        }
    }

    fn enrol(&self, uid: &str, processes: &[Process]) -> Result<Option<Pod>, EnrolError> {
        let Some(frontends) = self.desired.get(uid) else { return Ok(None) };
        let Some((namespace, process)) = self.node.find(processes)? else { return Ok(None) };
        let mut interception = Interception::create(&namespace)?;
        interception.redirect(&namespace, frontends)?;
        let is_new = process.age <= STARTUP_PERIOD && !self.recently_removed.contains_key(uid);
        if let Err(error) = pod::handle_unrouted(uid, is_new, &namespace, &interception, frontends) {
            tracing::warn!(pod = uid, %error, "cannot list or abort connections opened before enrolment");
        }
        tracing::info!(pod = uid, "pod enrolled");
        Ok(Some(Pod::new(namespace, process.pid, interception)))
    }

    fn insert(&mut self, uid: PodUid, mut pod: Pod) {
        self.waiting.remove(&uid);
        self.namespaces.insert(uid.clone(), pod.namespace.clone());
        pod.announce(&uid, &self.notifier);
        self.enrolled.insert(uid, pod);
    }

    /// The table is deleted first, so that nothing is redirected to listeners that the proxy has closed.
    fn remove(&mut self, uid: &PodUid) {
        self.namespaces.remove(uid);
        let was_announced = self.enrolled.remove(uid).is_some_and(|pod| {
            tracing::info!(pod = &**uid, "pod removed");
            pod.is_announced
        });
        let has_failed = self.waiting.remove(uid).is_some_and(|retry| retry.reported.is_some());
        if was_announced || has_failed {
            self.notifier.send(&Response::Removed { pod: uid.clone() }, &[]);
        }
    }

    fn fail_enrolled(&mut self, failures: Vec<(PodUid, EnrolError)>) {
        for (uid, error) in failures {
            self.remove(&uid);
            self.fail(uid, &error);
        }
    }

    fn fail(&mut self, uid: PodUid, error: &EnrolError) {
        let retry = self.waiting.entry(uid.clone()).or_insert_with(Retry::new);
        retry.after_error(error);
        let reason = error.to_string();
        if retry.reported.replace(reason.clone()).as_ref() != Some(&reason) {
            tracing::warn!(pod = &*uid, reason, "cannot enrol pod");
            self.notifier.send(&Response::Failed { pod: uid, reason }, &[]);
        }
    }
}
