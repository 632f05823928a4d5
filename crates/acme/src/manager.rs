//! Runs one task for each certificate that resolution asks for, and turns their progress into changes of the store.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use portcullis_model::UpstreamScope;
use portcullis_store::{AcmeKey, AcmeState, Change, HttpChallenge, KeyedChain, Report, ReportKey};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;

use crate::error::AcmeError;
use crate::limits::MAX_CONCURRENT_ORDERS;
use crate::renewer::Renewer;
use crate::transport::Transport;

/// The automatic certificates of one process. Dropping it cancels their orders and releases their locks.
pub struct CertificateManager {
    state_dir: Option<PathBuf>,
    scope: UpstreamScope,
    wanted: Arc<BTreeSet<AcmeKey>>,
    entries: BTreeMap<AcmeKey, Entry>,
    orders: Arc<Semaphore>,
    sender: UnboundedSender<(AcmeKey, Progress)>,
    progress: UnboundedReceiver<(AcmeKey, Progress)>,
    /// The task that waits until the changes last returned have been applied. Dropping this resumes it.
    awaits_apply: Option<oneshot::Sender<()>>,
}

#[derive(Default)]
struct Entry {
    state: AcmeState,
    http_challenge: Option<HttpChallenge>,
    /// Aborts the task when dropped.
    task: JoinSet<()>,
}

/// What the engine must serve for the CA to validate a hostname.
pub(crate) enum ChallengeResponse {
    Http(HttpChallenge),
    TlsAlpn(KeyedChain),
}

enum Progress {
    /// A challenge is pending. The sender is dropped once the engine has been given it.
    Challenge(ChallengeResponse, oneshot::Sender<()>),
    /// An order has ended, and with it its challenge.
    Ended { certificate: Option<KeyedChain>, error: Option<Arc<str>> },
}

/// A task's channel to the manager. Sending fails only if the manager is gone, which aborts the task.
pub(crate) struct Reporter {
    key: AcmeKey,
    sender: UnboundedSender<(AcmeKey, Progress)>,
}

impl Reporter {
    /// Has the engine serve a challenge, and waits until it has been given the model.
    pub(crate) async fn publish(&self, response: ChallengeResponse) {
        let (sender, applied) = oneshot::channel();
        let _ = self.sender.send((Arc::clone(&self.key), Progress::Challenge(response, sender)));
        let _ = applied.await;
    }

    /// Reports the certificate to serve after an order, and why that failed.
    pub(crate) fn report(&self, certificate: Option<KeyedChain>, error: Option<Arc<str>>) {
        let _ = self.sender.send((Arc::clone(&self.key), Progress::Ended { certificate, error }));
    }
}

impl CertificateManager {
    /// A manager that keeps its files below `state_dir`, and connects only to addresses in `scope`. Without a directory
    /// it orders nothing, since every restart would use up more of the CA's rate limits.
    #[must_use]
    pub fn new(state_dir: Option<PathBuf>, scope: UpstreamScope) -> CertificateManager {
        let (sender, progress) = unbounded_channel();
        CertificateManager {
            state_dir,
            scope,
            wanted: Arc::default(),
            entries: BTreeMap::new(),
            orders: Arc::new(Semaphore::new(MAX_CONCURRENT_ORDERS)),
            sender,
            progress,
            awaits_apply: None,
        }
    }

    /// Starts the certificates that are new in `wanted`, on the current runtime, and stops those that it lacks.
    ///
    /// Stored certificates are among the returned changes, so neither a restart nor an edit interrupts handshakes.
    pub fn sync(&mut self, wanted: Arc<BTreeSet<AcmeKey>>) -> Vec<Change> {
        if Arc::ptr_eq(&wanted, &self.wanted) {
            return Vec::new();
        }
        let dropped = self.entries.extract_if(.., |key, _| !wanted.contains(key));
        let mut changes: Vec<Change> =
            dropped.map(|(key, _)| Change::Retract(ReportKey::Acme(key))).collect();
        if !changes.is_empty() {
            changes.push(self.http_challenges());
        }
        for key in &*wanted {
            if !self.entries.contains_key(key) {
                let entry = self.start(key);
                changes.push(Change::Report(Report::Acme(Arc::clone(key), entry.state.clone())));
                self.entries.insert(Arc::clone(key), entry);
            }
        }
        self.wanted = wanted;
        changes
    }

    /// Waits for progress. Safe to cancel.
    ///
    /// Apply the changes before the next call: only then is the CA asked to validate a challenge among them. So no
    /// validation starts before the caller serves and, in a hot restart, has taken over.
    pub async fn next(&mut self) -> Vec<Change> {
        self.awaits_apply = None;
        // The channel cannot close, since `self` has a sender.
        let Some((key, progress)) = self.progress.recv().await else { return Vec::new() };
        let Some(entry) = self.entries.get_mut(&key) else { return Vec::new() };
        match progress {
            Progress::Challenge(response, sender) => {
                match response {
                    ChallengeResponse::Http(challenge) => entry.http_challenge = Some(challenge),
                    ChallengeResponse::TlsAlpn(certificate) => {
                        entry.state.challenge_certificate = Some(certificate);
                    }
                }
                self.awaits_apply = Some(sender);
            }
            Progress::Ended { certificate, error } => {
                entry.state = AcmeState { certificate, challenge_certificate: None, error };
                entry.http_challenge = None;
            }
        }
        vec![Change::Report(Report::Acme(key, entry.state.clone())), self.http_challenges()]
    }

    /// Cancels the orders in progress and releases their locks, for a process that is about to exit. Nothing is ordered
    /// afterwards.
    pub fn stop(&mut self) {
        self.state_dir = None;
        self.entries.clear();
    }

    fn start(&self, key: &AcmeKey) -> Entry {
        let mut entry = Entry::default();
        let Some(state_dir) = &self.state_dir else {
            entry.state.error = Some(AcmeError::NoStateDirectory.to_line());
            return entry;
        };
        let transport = Transport::new(Arc::clone(key), self.scope.clone());
        let reporter = Reporter { key: Arc::clone(key), sender: self.sender.clone() };
        let renewer = Renewer::new(Arc::clone(key), state_dir, transport, reporter);
        entry.state.certificate = renewer.certificate();
        match key.challenge {
            Some(challenge) => entry.task.spawn(renewer.run(challenge, Arc::clone(&self.orders))),
            None => entry.task.spawn(renewer.run_without_orders()),
        };
        entry
    }

    fn http_challenges(&self) -> Change {
        let pending = self.entries.values().filter_map(|entry| entry.http_challenge.clone());
        Change::Report(Report::HttpChallenges(pending.collect()))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::net::{Ipv4Addr, TcpListener};
    use std::path::Path;
    use std::time::Duration;

    use portcullis_store::{AcmeChallenge, AcmeRequest, Kind, ObjectKey, ServerTrust};
    use tokio::time::Instant;

    use super::*;
    use crate::storage::StateFile;

    /// The labels of the operations that fail for a path.
    pub(crate) fn failing(path: &Path) -> Vec<&'static str> {
        let failures =
            portcullis_io::failures().into_iter().filter(|failure| Path::new(&failure.subject) == path);
        failures.map(|failure| failure.operation.label()).collect()
    }

    /// A request for which nothing is ordered.
    pub(crate) fn request() -> AcmeRequest {
        AcmeRequest {
            gateway: ObjectKey::new(Kind::Gateway, "default", "web"),
            hostname: "app.test".into(),
            directory: "https://localhost:14000/dir".into(),
            trust: ServerTrust::Given(Vec::new()),
            email: None,
            external_account: None,
            challenge: None,
        }
    }

    /// A reporter to which no manager listens.
    pub(crate) fn reporter() -> Reporter {
        Reporter { key: Arc::new(request()), sender: unbounded_channel().0 }
    }

    /// A state directory of format version 1, with the account and certificate of [`request`].
    pub(crate) fn golden_state() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
    }

    /// A manager with one request, and its first state.
    fn start(state_dir: Option<PathBuf>, request: AcmeRequest) -> (CertificateManager, AcmeState) {
        let mut manager = CertificateManager::new(state_dir, UpstreamScope::Anywhere);
        let state = state(&manager.sync(Arc::new([Arc::new(request)].into())));
        (manager, state)
    }

    fn state(changes: &[Change]) -> AcmeState {
        let Some(Change::Report(Report::Acme(_, state))) = changes.first() else { panic!("{changes:?}") };
        state.clone()
    }

    #[tokio::test]
    async fn a_stored_certificate_is_reported_at_once_and_retracted_with_its_request() {
        let (mut manager, state) = start(Some(golden_state()), request());
        assert!(state.certificate.is_some() && state.error.is_none(), "{state:?}");
        let changes = manager.sync(Arc::default());
        assert!(matches!(changes.first(), Some(Change::Retract(ReportKey::Acme(key))) if **key == request()));
    }

    #[tokio::test]
    async fn nothing_is_ordered_without_a_state_directory() {
        let (manager, state) =
            start(None, AcmeRequest { challenge: Some(AcmeChallenge::Http01), ..request() });
        assert_eq!(state.error.as_deref(), Some("there is no state directory: set --state-dir"));
        assert!(manager.entries.values().all(|entry| entry.task.is_empty()));
    }

    /// The directory is a file, so each order fails before it would connect.
    #[tokio::test(start_paused = true)]
    async fn failed_orders_are_reported_and_retried_with_backoff_until_the_manager_stops() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let ca = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let directory = format!("https://{}/", ca.local_addr().unwrap()).into();
        let request = AcmeRequest { directory, challenge: Some(AcmeChallenge::Http01), ..request() };
        let (mut manager, first) = start(Some(file.path().to_owned()), request);
        assert_eq!(first, AcmeState::default());
        for seconds in [0, 15, 45, 135, 405, 1215, 3645, 10_935, 32_805, 86_400, 86_400] {
            let (start, least) = (Instant::now(), Duration::from_secs(seconds));
            let error = state(&manager.next().await).error.unwrap();
            assert!(error.ends_with("app.test: Not a directory (os error 20)"), "{error}");
            // Jitter adds up to the same again, but not beyond a day.
            let most = (least * 2).min(Duration::from_secs(86_400));
            assert!((least..=most).contains(&start.elapsed()), "{:?} for {least:?}", start.elapsed());
        }
        manager.stop();
        assert!(tokio::time::timeout(Duration::from_secs(100_000), manager.next()).await.is_err());
    }

    /// A directory in the file's place makes the read fail, for root too.
    #[tokio::test]
    async fn a_stored_certificate_is_served_once_it_can_be_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = StateFile::certificate(folder.path(), &request()).path();
        std::fs::create_dir_all(&path).unwrap();
        let (mut manager, first) = start(Some(folder.path().to_owned()), request());
        assert_eq!((first, failing(&path)), (AcmeState::default(), vec!["read_acme_certificate"]));

        std::fs::remove_dir(&path).unwrap();
        std::fs::copy(StateFile::certificate(&golden_state(), &request()).path(), &path).unwrap();
        let (_, expected) = start(Some(golden_state()), request());
        assert_eq!((state(&manager.next().await), failing(&path)), (expected, vec![]));
    }
}
