//! Counts *faults*: what went wrong with the requests that were not simply served, such as a timeout or a denial.
//!
//! A status code alone does not say whether the proxy or the backend produced it, or why. A fault does.

use std::sync::{Mutex, MutexGuard, PoisonError};

use portcullis_model::Reason;

use crate::{Outcome, OutcomeClass};

/// What went wrong with a request, other than an error status of its backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    pub(super) class: OutcomeClass,
    pub(super) outcome: Outcome,
    /// Whether the request's status was 500 or above.
    pub(super) has_5xx: bool,
}

impl Fault {
    /// The fault of a finished request, if it had one.
    ///
    /// `is_server_error` says that the request ended with an error that calls for a 5xx status. Its `status` may still
    /// be another one, if the response had already started or was to a gRPC call.
    #[must_use]
    pub fn of(reason: Reason, status: u16, is_server_error: bool) -> Option<Fault> {
        Fault::of_outcome(reason.into(), status, is_server_error)
    }

    /// Like `Fault::of`, for an outcome that need not be a `Reason`.
    #[must_use]
    pub fn of_outcome(outcome: Outcome, status: u16, is_server_error: bool) -> Option<Fault> {
        use OutcomeClass::{Abandoned, Failed, Refused, Rejected, Served, Unchecked, Unmatched};

        let has_5xx = status >= 500;
        let class = match (outcome, outcome.class()) {
            // These are no faults of the proxy. If such a request has an error status, that came from the backend.
            (Outcome::Reason(Reason::Ok | Reason::ClientClosed | Reason::ClientTimeout), _) => return None,
            // An InferencePool's endpoint picker sheds load with 429, which counts like a limit of the proxy.
            (Outcome::Reason(Reason::PickerResponse), _) if status == 429 => Refused,
            // These keep their class whatever the status is: a limit of the proxy refused the request, the request failed, or
            // it passed unchecked because a filter's service was down.
            (_, class @ (Refused | Failed | Unchecked)) => class,
            // In all remaining classes, a server error of the proxy's own is a failure.
            _ if has_5xx || is_server_error => Failed,
            // The client was denied, or sent something invalid.
            (_, Rejected) => Rejected,
            // An unmatched request is a fault only if it got 404. An Ingress has a built-in rule that responds so for the
            // paths of its host that it does not list.
            (_, Unmatched) if status == 404 => Unmatched,
            (_, Served | Abandoned | Unmatched) => return None,
        };
        Some(Fault { class, outcome, has_5xx })
    }
}

/// One worker's counts by key, for keys of which only a few occur, so that a linear search is fast. The lock is nearly free,
/// because only a reader of the metrics ever competes for it.
#[derive(Debug)]
pub(super) struct SparseCounts<K>(Mutex<Vec<(K, u64)>>);

impl<K> Default for SparseCounts<K> {
    fn default() -> Self {
        SparseCounts(Mutex::default())
    }
}

impl<K: Copy + Eq> SparseCounts<K> {
    pub(super) fn count(&self, key: K) {
        let mut counts = self.lock();
        match counts.iter_mut().find(|(counted, _)| *counted == key) {
            Some((_, count)) => *count += 1,
            None => counts.push((key, 1)),
        }
    }

    pub(super) fn read(&self) -> Vec<(K, u64)> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(K, u64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::OutcomeClass::{Failed, Refused, Rejected, Unmatched};
    use super::*;

    #[test]
    fn a_fault_is_what_the_proxy_failed_refused_or_rejected() {
        for (reason, status, is_server_error, expected) in [
            (Reason::Ok, 500, false, None),
            (Reason::ClientClosed, 500, false, None),
            (Reason::AuthDenied, 403, false, Some(Rejected)),
            (Reason::DirectResponse, 200, false, None),
            (Reason::DirectResponse, 503, false, Some(Failed)),
            (Reason::ConnectRefused, 503, true, Some(Failed)),
            (Reason::UpstreamReset, 200, true, Some(Failed)),
            (Reason::RateLimited, 429, false, Some(Refused)),
            (Reason::PickerResponse, 429, false, Some(Refused)),
            (Reason::PickerResponse, 400, false, None),
            (Reason::Overloaded, 503, true, Some(Refused)),
            (Reason::NoRule, 404, false, Some(Unmatched)),
        ] {
            let kind = Fault::of(reason, status, is_server_error).map(|fault| fault.class);
            assert_eq!(kind, expected, "{reason:?} {status}");
        }
    }
}
