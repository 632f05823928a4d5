//! The task that obtains one certificate and keeps it renewed.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use jiff::Timestamp;
use portcullis_io::{Operation, Retry};
use portcullis_store::{AcmeChallenge, AcmeKey, KeyedChain};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use crate::certificate::IssuedCertificate;
use crate::dns::DnsSolver;
use crate::error::AcmeError;
use crate::limits::{
    FIRST_RETRY_DELAY, MAX_RETRY_AFTER, MAX_RETRY_DELAY, MAX_SLEEP, MIN_RENEWAL_INFO_INTERVAL,
    RENEWAL_INFO_RETRY_DELAY, RETRY_FACTOR,
};
use crate::manager::Reporter;
use crate::order::{Challenge, ValidatedOrder};
use crate::schedule::{after, max_retry_delay, timestamp, until};
use crate::storage::{LockedFile, StateFile};
use crate::transport::Transport;
use crate::{account, order};

/// What responds to the challenges for a certificate.
pub(crate) enum Solver {
    Listener(AcmeChallenge),
    Dns(Arc<DnsSolver>),
}

impl Solver {
    async fn clean_up(&self) {
        if let Solver::Dns(solver) = self {
            solver.clean_up().await;
        }
    }
}

/// Obtains and renews the certificate of one request.
pub(crate) struct Renewer {
    request: AcmeKey,
    account_file: StateFile,
    certificate_file: Arc<StateFile>,
    transport: Transport,
    reporter: Reporter,
    current: Option<CurrentCertificate>,
    /// The order that the next attempt continues.
    unfinished: Option<ValidatedOrder>,
    /// When to read the stored certificate again.
    reading: Retry,
    /// When to store the current one again.
    storing: Retry,
}

/// The certificate that is served, and what the CA has said about its renewal.
struct CurrentCertificate {
    issued: IssuedCertificate,
    /// When the CA suggests to renew it (RFC 9773).
    window: Option<Range<Timestamp>>,
    /// The random position in that window. It is drawn once, because the earliest of several draws would count.
    position: f64,
    /// When to ask for the window again.
    window_expiry: Timestamp,
}

impl CurrentCertificate {
    fn new(issued: IssuedCertificate) -> CurrentCertificate {
        CurrentCertificate { issued, window: None, position: fastrand::f64(), window_expiry: Timestamp::MIN }
    }

    fn renewal_time(&self) -> Timestamp {
        self.issued.validity.renewal_time(self.window.as_ref(), self.position)
    }
}

impl Renewer {
    /// Starts from the stored certificate, if there is one.
    pub(crate) fn new(
        request: AcmeKey,
        state_dir: &Path,
        transport: Transport,
        reporter: Reporter,
    ) -> Renewer {
        let account_file = StateFile::account(state_dir, &request);
        let certificate_file = Arc::new(StateFile::certificate(state_dir, &request));
        let mut renewer = Renewer {
            reading: Retry::new(Operation::ReadAcmeCertificate, certificate_file.path().display()),
            storing: Retry::new(Operation::StoreAcmeCertificate, certificate_file.path().display()),
            request,
            account_file,
            certificate_file,
            transport,
            reporter,
            current: None,
            unfinished: None,
        };
        renewer.adopt_stored();
        renewer
    }

    /// The certificate to serve.
    pub(crate) fn certificate(&self) -> Option<KeyedChain> {
        self.current.as_ref().map(|current| current.issued.pem.clone())
    }

    /// Runs until it is dropped. `orders` limits the orders in progress.
    pub(crate) async fn run(mut self, solver: Solver, orders: Arc<Semaphore>) {
        let backoff = ExponentialBuilder::new()
            .with_min_delay(FIRST_RETRY_DELAY)
            .with_factor(RETRY_FACTOR)
            .with_max_delay(MAX_RETRY_DELAY)
            .with_jitter()
            .without_max_times();
        let mut delays = backoff.build();
        loop {
            // After a crash, or a removal that failed.
            solver.clean_up().await;
            if let Some(wait) = self.time_until_due().await {
                self.pause(wait.min(MAX_SLEEP)).await;
                continue;
            }
            let result = self.renew(&solver, &orders).await;
            let retry_after = self.transport.take_retry_after();
            let error = result.as_ref().err().map(AcmeError::to_line);
            self.reporter.report(self.certificate(), error.clone());
            let pause = match result {
                Ok(pause) => {
                    delays = backoff.build();
                    pause
                }
                Err(_) => {
                    let served = self.current.as_ref().map(|current| current.issued.validity);
                    let longest = max_retry_delay(served, Timestamp::now());
                    delays.next().unwrap_or(longest).min(longest).max(retry_after)
                }
            };
            if let Some(error) = error {
                self.log_failure(&error, pause);
            }
            solver.clean_up().await;
            self.pause(pause).await;
        }
    }

    /// Runs until the stored certificate has been read, if there is one.
    pub(crate) async fn run_without_orders(mut self) {
        while self.reading.due().is_some() {
            self.reading.wait().await;
            self.retry_reading();
        }
    }

    /// Waits, and meanwhile retries the file. That involves no CA, so it need not back off as orders do.
    async fn pause(&mut self, duration: Duration) {
        let end = Instant::now() + duration;
        loop {
            tokio::select! {
                () = sleep_until(end) => return,
                // The new certificate has a schedule of its own.
                () = self.reading.wait() => if self.retry_reading() { return },
                () = self.storing.wait() => self.retry_storing().await,
            }
        }
    }

    /// Returns whether the stored certificate is served now.
    fn retry_reading(&mut self) -> bool {
        let is_adopted = self.adopt_stored();
        if is_adopted {
            self.unfinished = None;
            self.reporter.report(self.certificate(), None);
        }
        is_adopted
    }

    async fn retry_storing(&mut self) {
        let file = Arc::clone(&self.certificate_file);
        match file.lock().await {
            // Another process may have stored a newer one.
            Ok(_) if self.retry_reading() => {}
            Ok(locked) => self.store(&locked),
            Err(error) => self.storing.failed(error),
        }
    }

    /// Until this succeeds, a restart orders another certificate.
    fn store(&mut self, locked: &LockedFile) {
        let Some(current) = &self.current else { return };
        match locked.write(&current.issued.pem.0) {
            Ok(()) => self.storing.succeeded(),
            Err(error) => self.storing.failed(error),
        }
    }

    fn log_failure(&self, error: &str, pause: Duration) {
        let (hostname, retry_seconds) = (&self.request.hostname, pause.as_secs());
        let not_after = self.current.as_ref().map(|current| current.issued.validity.not_after);
        let expiry = match not_after.filter(|not_after| *not_after <= Timestamp::now()) {
            Some(not_after) => format!(", and the served certificate expired at {not_after}"),
            None => String::new(),
        };
        tracing::warn!(%hostname, retry_seconds, %error, "the certificate order failed{expiry}");
    }

    /// The time until there is something to do. `None` if a certificate must be ordered now.
    async fn time_until_due(&mut self) -> Option<Duration> {
        let (current, now) = (self.current.as_ref()?, Timestamp::now());
        if now >= current.window_expiry && now < current.renewal_time() {
            self.refresh_window().await;
        }
        let (current, now) = (self.current.as_ref()?, Timestamp::now());
        let due = current.renewal_time();
        (now < due).then(|| until(now, due.min(current.window_expiry)))
    }

    /// Asks the CA for its renewal window. On any failure the last one stays, or else two thirds of the lifetime.
    async fn refresh_window(&mut self) {
        let Some(current) = &mut self.current else { return };
        let info = async {
            let account = account::stored(&self.account_file, &self.transport).await?;
            match account.zip(current.issued.identifier.as_ref()) {
                Some((account, identifier)) => Ok(account.renewal_info(identifier).await?),
                None => Err(AcmeError::Unexpected("there is no account or no certificate identifier")),
            }
        };
        let hostname = &self.request.hostname;
        let interval = match info.await {
            Ok((info, retry_after)) => {
                let window = info.suggested_window;
                current.window =
                    Some(timestamp(window.start.unix_timestamp())..timestamp(window.end.unix_timestamp()));
                retry_after.clamp(MIN_RENEWAL_INFO_INTERVAL, MAX_RETRY_AFTER)
            }
            Err(error) => {
                tracing::debug!(%hostname, error = %error.to_line(), "no renewal information");
                RENEWAL_INFO_RETRY_DELAY.max(self.transport.take_retry_after())
            }
        };
        current.window_expiry = after(Timestamp::now(), interval);
        tracing::debug!(%hostname, at = %current.renewal_time(), "scheduled the certificate's renewal");
    }

    /// Gets a newer certificate, from another process or else from the CA. Returns the time to pause.
    async fn renew(&mut self, solver: &Solver, orders: &Semaphore) -> Result<Duration, AcmeError> {
        let file = Arc::clone(&self.certificate_file);
        let locked = file.lock().await?;
        if self.adopt_stored() {
            self.unfinished = None;
            return Ok(Duration::ZERO);
        }
        let _permit = orders.acquire().await;
        let issued = self.order(solver).await?;
        let (hostname, validity) = (&self.request.hostname, issued.validity);
        tracing::info!(%hostname, expires = %validity.not_after, "obtained a certificate");
        // It is served even if it cannot be stored, since another order would not help.
        self.current = Some(CurrentCertificate::new(issued));
        self.store(&locked);
        Ok(validity.reorder_delay())
    }

    async fn order(&mut self, solver: &Solver) -> Result<IssuedCertificate, AcmeError> {
        let request = &*self.request;
        tracing::info!(hostname = %request.hostname, directory = %request.directory, "ordering a certificate");
        let account = account::for_order(&self.account_file, &self.transport, request).await?;
        let replaces = self.current.as_ref().and_then(|current| current.issued.identifier.clone());
        let session;
        let challenge = match solver {
            Solver::Listener(challenge) => Challenge::Listener(*challenge),
            Solver::Dns(solver) => {
                session = solver.session().await?;
                Challenge::Dns(&session)
            }
        };
        let result =
            order::place(&mut self.unfinished, &account, (request, challenge), replaces, &self.reporter)
                .await;
        if result.as_ref().is_err_and(|error| error.is_problem("accountDoesNotExist")) {
            account::retire(&self.account_file, &account).await?;
        }
        result
    }

    /// Takes the stored certificate if it is newer than the current one, and returns whether it did.
    fn adopt_stored(&mut self) -> bool {
        let (hostname, path) = (&self.request.hostname, self.certificate_file.path());
        let stored = match self.certificate_file.read() {
            Err(AcmeError::Storage { cause, .. }) if cause.kind() != ErrorKind::InvalidData => {
                self.reading.failed_with(&cause);
                return false;
            }
            stored => stored,
        };
        self.reading.succeeded();
        let stored =
            stored.and_then(|pem| pem.map(|pem| IssuedCertificate::parse(&pem, hostname)).transpose());
        let stored = stored.unwrap_or_else(|error| {
            tracing::warn!(%hostname, path = %path.display(), %error, "ignoring the stored certificate");
            None
        });
        let current_start = self.current.as_ref().map(|current| current.issued.validity.not_before);
        let Some(stored) = stored.filter(|stored| Some(stored.validity.not_before) > current_start) else {
            return false;
        };
        tracing::info!(%hostname, expires = %stored.validity.not_after, "using the stored certificate");
        self.current = Some(CurrentCertificate::new(stored));
        self.storing.cancel();
        true
    }
}

#[cfg(test)]
mod tests {
    use portcullis_model::UpstreamScope;

    use super::*;
    use crate::manager::tests::{failing, golden_state, reporter, request};

    #[tokio::test]
    async fn a_certificate_that_could_not_be_stored_is_stored_later() {
        let folder = tempfile::tempdir().unwrap();
        let key = Arc::new(request());
        let transport = Transport::new(Arc::clone(&key), UpstreamScope::Anywhere);
        let mut renewer = Renewer::new(key, folder.path(), transport, reporter());
        let pem = StateFile::certificate(&golden_state(), &request()).read().unwrap().unwrap();
        renewer.current = Some(CurrentCertificate::new(IssuedCertificate::parse(&pem, "app.test").unwrap()));
        let file = StateFile::certificate(folder.path(), &request());
        std::fs::create_dir_all(file.path()).unwrap();
        renewer.store(&file.lock().await.unwrap());
        assert_eq!(failing(&file.path()), ["store_acme_certificate"]);

        std::fs::remove_dir(file.path()).unwrap();
        while !failing(&file.path()).is_empty() {
            renewer.pause(Duration::from_millis(50)).await;
        }
        assert_eq!(file.read().unwrap().as_deref(), Some(&*renewer.certificate().unwrap().0));
    }
}
