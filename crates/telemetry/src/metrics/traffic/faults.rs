//! The requests of a series that the proxy failed or refused, by reason code.

use std::sync::{Mutex, MutexGuard, PoisonError};

use portcullis_model::Reason;

/// What went wrong with a request, other than an error status of its backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    pub(super) kind: FaultKind,
    pub(super) reason: Reason,
    pub(super) has_5xx: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// The proxy responded with a server error, could not authorize the request, or cut the response short.
    Failure,
    /// A limit of the proxy refused the request.
    Refusal,
    /// It got the 404 that an Ingress implies for the other paths of its host.
    Unmatched,
}

impl Fault {
    /// The fault of a finished request, if it had one.
    ///
    /// `is_server_error`: it ended with an error that calls for a 5xx status. Its `status` is another one if the response
    /// had already started, or was to a gRPC call.
    #[must_use]
    pub fn of(reason: Reason, status: u16, is_server_error: bool) -> Option<Fault> {
        let has_5xx = status >= 500;
        let kind = match reason {
            // Their status, if there is one, is the backend's.
            Reason::Ok | Reason::ClientClosed | Reason::ClientTimeout => return None,
            Reason::AdmissionRejected
            | Reason::BasicAuthOverflow
            | Reason::BodyTooLarge
            | Reason::BufferOverflow
            | Reason::ConnectionLimit
            | Reason::CpuLimit
            | Reason::LuaOverflow
            | Reason::Overloaded
            | Reason::RateLimited
            | Reason::UpstreamOverflow => FaultKind::Refusal,
            Reason::PickerResponse if status == 429 => FaultKind::Refusal,
            Reason::NoRule if status == 404 => FaultKind::Unmatched,
            // The client gets 401 or 403, but only because no decision was possible.
            Reason::AuthFailed
            | Reason::GeoIpFailed
            | Reason::JwksUnavailable
            | Reason::OidcProviderFailed => FaultKind::Failure,
            _ if has_5xx || is_server_error => FaultKind::Failure,
            _ => return None,
        };
        Some(Fault { kind, reason, has_5xx })
    }
}

/// One worker's counts. It has at most two entries for each reason, and only a reader competes for its lock.
#[derive(Debug, Default)]
pub(super) struct FaultCounts(Mutex<Vec<(Fault, u64)>>);

impl FaultCounts {
    pub(super) fn count(&self, fault: Fault) {
        let mut counts = self.lock();
        match counts.iter_mut().find(|(counted, _)| *counted == fault) {
            Some((_, count)) => *count += 1,
            None => counts.push((fault, 1)),
        }
    }

    pub(super) fn read(&self) -> Vec<(Fault, u64)> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(Fault, u64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::FaultKind::{Failure, Refusal, Unmatched};
    use super::*;

    #[test]
    fn a_fault_is_what_the_proxy_failed_or_refused() {
        for (reason, status, is_server_error, expected) in [
            (Reason::Ok, 500, false, None),
            (Reason::ClientClosed, 500, false, None),
            (Reason::AuthDenied, 403, false, None),
            (Reason::DirectResponse, 200, false, None),
            (Reason::DirectResponse, 503, false, Some(Failure)),
            (Reason::ConnectRefused, 503, true, Some(Failure)),
            (Reason::UpstreamReset, 200, true, Some(Failure)),
            (Reason::RateLimited, 429, false, Some(Refusal)),
            (Reason::PickerResponse, 429, false, Some(Refusal)),
            (Reason::PickerResponse, 400, false, None),
            (Reason::Overloaded, 503, true, Some(Refusal)),
            (Reason::NoRule, 404, false, Some(Unmatched)),
        ] {
            let kind = Fault::of(reason, status, is_server_error).map(|fault| fault.kind);
            assert_eq!(kind, expected, "{reason:?} {status}");
        }
    }
}
