//! Runs one task for each certificate that the configuration asks for, and turns the tasks' progress into changes of
//! the store.
//!
//! A *request* (`AcmeKey`) describes the certificate that a listener asks for. The caller passes in the current
//! requests, and applies the returned changes to the store of configuration objects. From there, certificates and
//! challenges reach the proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use crate::wanted::WantedCertificates;
use portcullis_model::UpstreamScope;
use portcullis_store::{AcmeKey, AcmeState, Change, DnsChallenges, HttpChallenge, Report, ReportKey};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;

use crate::dns::DnsSolver;
use crate::error::AcmeError;
use crate::limits::MAX_CONCURRENT_ORDERS;
use crate::progress::{CertificateKey, ChallengeResponse, Progress, Reporter};
use crate::renewer::{Renewer, Solver};
use crate::transport::Transport;

/// The automatic certificates of one process. Dropping it cancels their orders and releases their locks.
pub struct CertificateManager {
    state_dir: Option<PathBuf>,
    scope: UpstreamScope,
    /// The requests from the last call of `set_wanted`, and the settings of those that use DNS-01.
    wanted: Arc<BTreeSet<AcmeKey>>,
    dns_challenges: DnsChallenges,
    dns_program: Option<PathBuf>,
    entries: BTreeMap<CertificateKey, Entry>,
    /// Limits the concurrent orders that use HTTP-01 or TLS-ALPN-01.
    orders: Arc<Semaphore>,
    /// Limits the concurrent DNS-01 orders. Each may wait many minutes for nameservers, so they must not use up the
    /// other limit.
    dns_orders: Arc<Semaphore>,
    sender: UnboundedSender<(CertificateKey, Progress)>,
    progress: UnboundedReceiver<(CertificateKey, Progress)>,
    /// A task that has published a challenge waits until the proxy serves it. Dropping this sender tells the task to go
    /// on.
    apply_waiter: Option<oneshot::Sender<()>>,
}

/// One certificate, and the task that renews it.
#[derive(Default)]
struct Entry {
    /// The requests that this certificate satisfies. Its state is reported once for each.
    requests: BTreeSet<AcmeKey>,
    dns_solver: Option<Arc<DnsSolver>>,
    state: AcmeState,
    /// The HTTP-01 challenge that the proxy must serve at the moment.
    http_challenge: Option<HttpChallenge>,
    /// Aborts the task when dropped.
    task: JoinSet<()>,
}

impl Entry {
    /// The change that puts the certificate's state in the store, for one of its requests.
    fn report(&self, request: &AcmeKey) -> Change {
        Change::Report(Report::Acme(Arc::clone(request), self.state.clone()))
    }

    /// Ends the certificate's task. The DNS records of a cancelled order are removed in the background.
    fn cancel(self) {
        if let Some(solver) = self.dns_solver {
            tokio::spawn(async move { solver.clean_up().await });
        }
    }
}

impl CertificateManager {
    /// A manager that keeps its files below `state_dir`, and connects only to addresses in `scope`.
    ///
    /// Without a directory it orders nothing. It could not keep the certificates, so every restart would order them
    /// again and use up the CA's rate limits.
    #[must_use]
    pub fn new(state_dir: Option<PathBuf>, scope: UpstreamScope) -> CertificateManager {
        let (sender, progress) = unbounded_channel();
        CertificateManager {
            state_dir,
            scope,
            wanted: Arc::default(),
            dns_challenges: DnsChallenges::new(),
            dns_program: None,
            entries: BTreeMap::new(),
            orders: Arc::new(Semaphore::new(MAX_CONCURRENT_ORDERS)),
            dns_orders: Arc::new(Semaphore::new(MAX_CONCURRENT_ORDERS)),
            sender,
            progress,
            apply_waiter: None,
        }
    }

    /// Sets the program that publishes DNS records. It applies only to certificates whose tasks start after this call.
    pub fn set_dns_program(&mut self, program: Option<PathBuf>) {
        self.dns_program = program;
    }

    /// Starts a task, on the current runtime, for each certificate that is new in `wanted`, and stops the tasks of
    /// those that are no longer wanted.
    ///
    /// The returned changes already include the certificates that are stored on disk. So after a restart or an edit,
    /// there is no moment at which handshakes fail for lack of a certificate.
    pub fn set_wanted(&mut self, wanted: WantedCertificates) -> Vec<Change> {
        let WantedCertificates { requests: wanted, dns_challenges } = wanted;
        if Arc::ptr_eq(&wanted, &self.wanted) && dns_challenges == self.dns_challenges {
            return Vec::new();
        }

        // Several requests can share one certificate.
        let mut requests_by_certificate: BTreeMap<CertificateKey, BTreeSet<AcmeKey>> = BTreeMap::new();
        for request in &*wanted {
            let key = CertificateKey::new(request, dns_challenges.get(request));
            requests_by_certificate.entry(key).or_default().insert(Arc::clone(request));
        }

        for (_, entry) in self.entries.extract_if(.., |key, _| !requests_by_certificate.contains_key(key)) {
            entry.cancel();
        }
        let dropped = self.wanted.difference(&wanted).cloned();
        let mut changes: Vec<Change> =
            dropped.map(|request| Change::Retract(ReportKey::Acme(request))).collect();

        // A dropped request may have had a pending challenge.
        if !changes.is_empty() {
            changes.push(self.http_challenges());
        }

        for (key, requests) in requests_by_certificate {
            let mut entry = self.entries.remove(&key).unwrap_or_else(|| self.start(&key));
            changes.extend(requests.difference(&entry.requests).map(|request| entry.report(request)));
            entry.requests = requests;
            self.entries.insert(key, entry);
        }
        self.wanted = wanted;
        self.dns_challenges = dns_challenges;
        changes
    }

    /// Waits until a task has made progress, and returns the resulting changes of the store. Safe to cancel.
    ///
    /// The caller must apply the changes before it calls this again. If they include a challenge, the next call is the
    /// signal that the proxy serves it, and only then is the CA asked to validate it. So no validation starts before
    /// this process serves traffic, or, in a hot restart, before it has taken over from the old process.
    pub async fn next(&mut self) -> Vec<Change> {
        // The previous changes have been applied, so wake the task that waits for that.
        self.apply_waiter = None;
        // The channel cannot close, since `self` has a sender.
        let Some((key, progress)) = self.progress.recv().await else { return Vec::new() };

        // The certificate may have been cancelled since its task sent this.
        let Some(entry) = self.entries.get_mut(&key) else { return Vec::new() };

        match progress {
            Progress::Challenge(response, sender) => {
                match response {
                    ChallengeResponse::Http(challenge) => entry.http_challenge = Some(challenge),
                    ChallengeResponse::TlsAlpn(certificate) => {
                        entry.state.challenge_certificate = Some(certificate);
                    }
                }
                self.apply_waiter = Some(sender);
            }
            Progress::Ended { certificate, error } => {
                entry.state = AcmeState { certificate, challenge_certificate: None, error };
                entry.http_challenge = None;
            }
        }

        let mut changes: Vec<Change> = entry.requests.iter().map(|request| entry.report(request)).collect();
        changes.push(self.http_challenges());
        changes
    }

    /// Cancels the orders in progress and releases their locks, for a process that is about to exit. Nothing is ordered
    /// afterwards.
    pub fn stop(&mut self) {
        // Without a state directory, `start` spawns no task, even if `set_wanted` is called again.
        self.state_dir = None;
        for entry in std::mem::take(&mut self.entries).into_values() {
            entry.cancel();
        }
    }

    /// Reads the stored certificate for `key`, and spawns the task that renews it. Without a state directory, the entry has
    /// only an error.
    fn start(&self, key: &CertificateKey) -> Entry {
        let CertificateKey { request, dns } = key;
        let mut entry = Entry::default();
        let Some(state_dir) = &self.state_dir else {
            entry.state.error = Some(AcmeError::NoStateDirectory.to_line());
            return entry;
        };

        let transport = Transport::new(Arc::clone(request), self.scope.clone());
        let reporter = Reporter::new(key.clone(), self.sender.clone());
        let renewer = Renewer::new(Arc::clone(request), state_dir, transport, reporter);
        entry.state.certificate = renewer.certificate();

        if let Some(dns) = dns {
            let solver = DnsSolver::new(&request.hostname, dns.clone(), self.dns_program.clone(), state_dir);
            let solver = Arc::new(solver);
            entry.dns_solver = Some(Arc::clone(&solver));
            entry.task.spawn(renewer.run(Solver::Dns(solver), Arc::clone(&self.dns_orders)));
        } else if let Some(challenge) = request.challenge {
            entry.task.spawn(renewer.run(Solver::Listener(challenge), Arc::clone(&self.orders)));
        } else {
            // The request has no way to respond to a challenge, so only a stored certificate can be served.
            entry.task.spawn(renewer.run_without_orders());
        }
        entry
    }

    /// The change that replaces the store's list of pending HTTP-01 challenges with those of all certificates.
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
        Reporter::new(CertificateKey::new(&Arc::new(request()), None), unbounded_channel().0)
    }

    /// A state directory of format version 1, with the account and certificate of [`request`].
    pub(crate) fn golden_state() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
    }

    /// A manager with one request, and its first state.
    fn start(state_dir: Option<PathBuf>, request: AcmeRequest) -> (CertificateManager, AcmeState) {
        let mut manager = CertificateManager::new(state_dir, UpstreamScope::Anywhere);
        let state = state(&manager.set_wanted(WantedCertificates::new(Arc::new([Arc::new(request)].into()))));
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
        let changes = manager.set_wanted(WantedCertificates::new(Arc::default()));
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
