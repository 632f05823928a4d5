//! The task that obtains one ACME certificate and keeps it renewed.
//!
//! The certificate is also kept in a file in the state directory, so that it survives a restart. Other processes may
//! share that directory, so the task checks the file for a newer certificate before it orders one.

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
use crate::order::{Challenge, ValidatedOrder};
use crate::progress::Reporter;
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
    /// Removes the DNS records of orders that have ended. A listener's challenge leaves nothing behind.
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
    /// An order that failed after its validation. The next attempt continues it, since a new order would count against
    /// the CA's rate limits again.
    unfinished: Option<ValidatedOrder>,
    /// When to try reading the stored certificate again, after a failure.
    read_retry: Retry,
    /// When to try storing the current certificate again, after a failure.
    store_retry: Retry,
}

/// The certificate that is served, and what the CA has said about its renewal.
struct CurrentCertificate {
    issued: IssuedCertificate,
    /// The period in which the CA suggests to renew the certificate (RFC 9773).
    window: Option<Range<Timestamp>>,
    /// A random position in that window, from 0 to 1. It is drawn only once. If it were drawn at each check, the first
    /// draw that lies in the past would trigger the renewal, which would bias renewals towards the start of the window.
    position: f64,
    /// When to ask for the window again.
    next_window_check: Timestamp,
}

impl CurrentCertificate {
    fn new(issued: IssuedCertificate) -> CurrentCertificate {
        CurrentCertificate {
            issued,
            window: None,
            position: fastrand::f64(),
            next_window_check: Timestamp::MIN,
        }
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
            read_retry: Retry::new(Operation::ReadAcmeCertificate, certificate_file.path().display()),
            store_retry: Retry::new(Operation::StoreAcmeCertificate, certificate_file.path().display()),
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

    /// Orders the certificate whenever it is due, and retries with back-off, until this future is dropped.
    ///
    /// `order_permits` limits how many orders are in progress at once.
    pub(crate) async fn run(mut self, solver: Solver, order_permits: Arc<Semaphore>) {
        let backoff = ExponentialBuilder::new()
            .with_min_delay(FIRST_RETRY_DELAY)
            .with_factor(RETRY_FACTOR)
            .with_max_delay(MAX_RETRY_DELAY)
            .with_jitter()
            .without_max_times();
        let mut delays = backoff.build();

        loop {
            // Records may be left from a crash, or from a removal that failed.
            solver.clean_up().await;

            // Not due yet. Sleep at most `MAX_SLEEP`, because timers stand still while the machine is suspended.
            if let Some(wait) = self.time_until_due().await {
                self.pause(wait.min(MAX_SLEEP)).await;
                continue;
            }

            let result = self.renew(&solver, &order_permits).await;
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
                    let max_delay = max_retry_delay(served, Timestamp::now());
                    let delay = delays.next().unwrap_or(max_delay).min(max_delay);
                    // The CA's `Retry-After` is honoured even if it is longer.
                    delay.max(retry_after)
                }
            };

            if let Some(error) = error {
                self.log_failure(&error, pause);
            }
            solver.clean_up().await;
            self.pause(pause).await;
        }
    }

    /// The task for a certificate that cannot be ordered, so that only a stored one can be served. If reading that has
    /// failed, this retries until it succeeds.
    pub(crate) async fn run_without_orders(mut self) {
        let is_retry_pending = |read_retry: &Retry| read_retry.due().is_some();
        while is_retry_pending(&self.read_retry) {
            self.read_retry.wait().await;
            self.retry_reading();
        }
    }

    /// Waits for `duration`, and meanwhile retries a failed read or write of the certificate's file. Those retries do
    /// not contact the CA, so they need not wait for the long back-off of orders.
    async fn pause(&mut self, duration: Duration) {
        let end = Instant::now() + duration;
        loop {
            tokio::select! {
                () = sleep_until(end) => return,
                // If the read finds a newer certificate, end the pause, so that the caller schedules that certificate's
                // renewal.
                () = self.read_retry.wait() => if self.retry_reading() { return },
                () = self.store_retry.wait() => self.retry_storing().await,
            }
        }
    }

    /// Reads the stored certificate again, and reports it if it is newer. Returns whether it was.
    fn retry_reading(&mut self) -> bool {
        let is_adopted = self.adopt_stored();
        if is_adopted {
            self.unfinished = None;
            self.reporter.report(self.certificate(), None);
        }
        is_adopted
    }

    /// Tries again to store the current certificate.
    async fn retry_storing(&mut self) {
        let file = Arc::clone(&self.certificate_file);
        match file.lock().await {
            // Another process may have stored a newer certificate. That one is then adopted, and not overwritten.
            Ok(_) if self.retry_reading() => {}
            Ok(locked) => self.store(&locked),
            Err(error) => self.store_retry.failed(error),
        }
    }

    /// Stores the current certificate, or schedules a retry. The retry matters because, as long as the certificate is
    /// not stored, a restart would have to order another.
    fn store(&mut self, locked: &LockedFile) {
        let Some(current) = &self.current else { return };
        match locked.write(&current.issued.pem.0) {
            Ok(()) => self.store_retry.succeeded(),
            Err(error) => self.store_retry.failed(error),
        }
    }

    /// Logs a failed order that is retried after `pause`.
    fn log_failure(&self, error: &str, pause: Duration) {
        let hostname = &self.request.hostname;
        let retry_seconds = pause.as_secs();
        let not_after = self.current.as_ref().map(|current| current.issued.validity.not_after);
        let expiry = match not_after.filter(|not_after| *not_after <= Timestamp::now()) {
            Some(not_after) => format!(", and the served certificate expired at {not_after}"),
            None => String::new(),
        };
        tracing::warn!(%hostname, retry_seconds, %error, "the certificate order failed{expiry}");
    }

    /// The time until the certificate is due for renewal, or until its renewal window must be asked for again, whichever
    /// comes first. `None` if a certificate must be ordered now.
    ///
    /// This asks the CA for the window if the last one is outdated.
    async fn time_until_due(&mut self) -> Option<Duration> {
        let current = self.current.as_ref()?;
        let now = Timestamp::now();
        if now >= current.next_window_check && now < current.renewal_time() {
            self.refresh_window().await;
        }

        // Read the clock and the certificate again. The request to the CA has taken time, and may have moved the window.
        let current = self.current.as_ref()?;
        let now = Timestamp::now();
        let due = current.renewal_time();
        if now >= due {
            return None;
        }
        Some(until(now, due.min(current.next_window_check)))
    }

    /// Asks the CA for the certificate's renewal window.
    ///
    /// On any failure, the previous window stays in effect. If there is none, the certificate is renewed at two thirds
    /// of its lifetime.
    async fn refresh_window(&mut self) {
        let Some(current) = &mut self.current else { return };
        let info = async {
            let account = account::stored(&self.account_file, &self.transport).await?;
            match (account, &current.issued.identifier) {
                (Some(account), Some(identifier)) => Ok(account.renewal_info(identifier).await?),
                _ => Err(AcmeError::Unexpected("there is no account or no certificate identifier")),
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

        current.next_window_check = after(Timestamp::now(), interval);
        tracing::debug!(%hostname, at = %current.renewal_time(), "scheduled the certificate's renewal");
    }

    /// Gets a newer certificate: one that another process has stored, or else one from the CA.
    ///
    /// Returns how long to pause before looking at the schedule again.
    async fn renew(&mut self, solver: &Solver, order_permits: &Semaphore) -> Result<Duration, AcmeError> {
        // The lock is held during the order, so that processes which share the file do not all order the same
        // certificate.
        let file = Arc::clone(&self.certificate_file);
        let locked = file.lock().await?;
        if self.adopt_stored() {
            self.unfinished = None;
            return Ok(Duration::ZERO);
        }

        let _permit = order_permits.acquire().await;
        let issued = self.order(solver).await?;
        let validity = issued.validity;
        let hostname = &self.request.hostname;
        tracing::info!(%hostname, expires = %validity.not_after, "obtained a certificate");

        // The certificate is served even if it cannot be stored. Failing here would only lead to another order.
        self.current = Some(CurrentCertificate::new(issued));
        self.store(&locked);
        Ok(validity.reorder_delay())
    }

    /// Orders a certificate from the CA. If the CA no longer knows the account, the account's file is set aside, so
    /// that the next attempt creates a new account.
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

    /// Makes the stored certificate the current one if it is newer, and returns whether it did.
    fn adopt_stored(&mut self) -> bool {
        let Some(stored) = self.read_stored() else { return false };
        if let Some(current) = &self.current
            && stored.validity.not_before <= current.issued.validity.not_before
        {
            return false;
        }

        let hostname = &self.request.hostname;
        tracing::info!(%hostname, expires = %stored.validity.not_after, "using the stored certificate");
        self.current = Some(CurrentCertificate::new(stored));

        // The file has the current certificate now, so any pending attempt to store the old one is obsolete.
        self.store_retry.cancel();
        true
    }

    /// The stored certificate. `None` if there is none, or it cannot be read or used.
    ///
    /// A failure to read the file schedules a retry. Unusable content is only logged, since reading it again would not
    /// help.
    fn read_stored(&mut self) -> Option<IssuedCertificate> {
        let hostname = &self.request.hostname;
        let parsed = match self.certificate_file.read() {
            // `InvalidData` means that the file was read, but is not text. That counts as unusable content.
            Err(AcmeError::Storage { cause, .. }) if cause.kind() != ErrorKind::InvalidData => {
                self.read_retry.failed_with(&cause);
                return None;
            }
            Err(error) => Err(error),
            Ok(Some(pem)) => IssuedCertificate::parse(&pem, hostname).map(Some),
            Ok(None) => Ok(None),
        };
        self.read_retry.succeeded();

        parsed.unwrap_or_else(|error| {
            let path = self.certificate_file.path();
            tracing::warn!(%hostname, path = %path.display(), %error, "ignoring the stored certificate");
            None
        })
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
