//! Logs warnings about served certificates that expire soon or have expired.
//!
//! Other warnings are computed together with the proxy configuration (the *model*), whenever an object changes. But a certificate expires
//! without any change, so these warnings need a timer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use portcullis_controller_core::expiry::{EXPIRY_WARNING_SECONDS, warning_period};
use portcullis_model::{Model, Origin, TlsServer};
use tokio::task::JoinSet;

use super::change_log::ChangeLog;

/// How often the warning about a certificate that expires soon is repeated, in seconds.
const EXPIRING_INTERVAL: i64 = 24 * 60 * 60;
/// How often the warning about a certificate that has expired is repeated, in seconds.
const EXPIRED_INTERVAL: i64 = 60 * 60;
/// The longest sleep, in seconds. We wake regularly instead of sleeping until the next warning, because a timer stands still while the machine
/// is suspended, and does not notice if the clock is set.
const MAX_SLEEP: i64 = 60;

/// Logs each warning when it is due, until this is dropped.
#[derive(Debug, Default)]
pub(crate) struct ExpiryLog {
    schedule: Arc<Mutex<Schedule>>,
    timer: JoinSet<()>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ServedCertificate {
    origin: Origin,
    /// When the certificate expires, in seconds since the Unix epoch, like all times here.
    not_after: i64,
    /// How long before its expiry the certificate gets its first warning, in seconds.
    warning_period: i64,
}

/// When each certificate's next warning is due.
#[derive(Debug, Default)]
struct Schedule(BTreeMap<ServedCertificate, i64>);

impl ExpiryLog {
    /// Follows the certificates of `model`, and logs the warnings that are due. It visits every listener.
    pub(crate) fn update(&mut self, model: &Model) {
        let fleet_ports = model.fleets.values().flat_map(|ports| ports.values());
        let listeners = model.ports.values().chain(fleet_ports).flat_map(|port| &port.listeners);
        let servers: Vec<Arc<TlsServer>> =
            listeners.filter_map(|listener| listener.protocol.tls()).cloned().collect();

        // Replacing the set aborts the timer of the previous model.
        self.timer = JoinSet::new();
        let mut delay = log_due(&servers, &self.schedule);
        if servers.is_empty() {
            return;
        }

        let schedule = Arc::clone(&self.schedule);
        self.timer.spawn(async move {
            loop {
                tokio::time::sleep(delay).await;
                delay = log_due(&servers, &schedule);
            }
        });
    }
}

/// The certificates that may need a warning before the next check. Leaving out the others keeps a change cheap.
fn expiring(servers: &[Arc<TlsServer>], now: i64) -> BTreeSet<ServedCertificate> {
    let horizon = now + MAX_SLEEP + EXPIRY_WARNING_SECONDS;
    let served = servers.iter().flat_map(|server| server.all_certificates());
    served
        .filter(|certificate| certificate.not_after() <= horizon)
        .map(|certificate| ServedCertificate {
            origin: certificate.origin().clone(),
            not_after: certificate.not_after(),
            warning_period: warning_period(certificate),
        })
        .collect()
}

/// Logs the warnings that are due, and returns how long to wait before the next check.
fn log_due(servers: &[Arc<TlsServer>], schedule: &Mutex<Schedule>) -> Duration {
    let now = Timestamp::now().as_second();
    let mut schedule = lock(schedule);
    schedule.set_certificates(expiring(servers, now));

    let mut change_log = ChangeLog::default();
    for ServedCertificate { origin, not_after, .. } in schedule.take_due(now) {
        let time = Timestamp::from_second(not_after).unwrap_or(Timestamp::MIN);
        if not_after <= now {
            change_log.expired(&origin, time);
        } else {
            change_log.expires_soon(&origin, time);
        }
    }
    change_log.end();

    let next = schedule.0.values().min().unwrap_or(&i64::MAX);
    Duration::from_secs(next.saturating_sub(now).clamp(1, MAX_SLEEP).unsigned_abs())
}

fn lock(schedule: &Mutex<Schedule>) -> MutexGuard<'_, Schedule> {
    schedule.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Schedule {
    /// Replaces the certificates. One that was served before keeps its schedule.
    fn set_certificates(&mut self, served: BTreeSet<ServedCertificate>) {
        self.0.retain(|certificate, _| served.contains(certificate));
        for certificate in served {
            let first_warning = certificate.not_after.saturating_sub(certificate.warning_period);
            self.0.entry(certificate).or_insert(first_warning);
        }
    }

    /// The certificates to warn about now. This also schedules the next warning for each. If a certificate is still valid, its
    /// next warning comes no later than its expiry.
    fn take_due(&mut self, now: i64) -> Vec<ServedCertificate> {
        let mut due = Vec::new();
        for (certificate, next) in self.0.iter_mut().filter(|(_, next)| **next <= now) {
            *next = if certificate.not_after <= now {
                now + EXPIRED_INTERVAL
            } else {
                certificate.not_after.min(now + EXPIRING_INTERVAL)
            };
            due.push(certificate.clone());
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_is_repeated_daily_before_the_expiry_and_hourly_from_then_on() {
        const HOUR: i64 = 60 * 60;
        let daily = (1..=14).rev().map(|days| -24 * days);
        for (kind, warning_period, expected) in [
            ("Secret", EXPIRY_WARNING_SECONDS, daily.chain(0..3).collect::<Vec<_>>()),
            ("Acme", 0, vec![0, 1, 2]),
        ] {
            let origin = Origin { kind: kind.into(), namespace: "default".into(), name: "a".into() };
            let mut schedule = Schedule::default();
            let warnings = (-30 * 24..3).filter(|hour| {
                schedule.set_certificates(
                    [ServedCertificate { origin: origin.clone(), not_after: 0, warning_period }].into(),
                );
                let is_due = !schedule.take_due(hour * HOUR).is_empty();
                assert_eq!(schedule.take_due((hour + 1) * HOUR - 1), []);
                is_due
            });
            assert_eq!(warnings.collect::<Vec<_>>(), expected, "{kind}");
        }
    }
}
