//! Tracks which listening addresses this proxy could bind.
//!
//! The controller runs elsewhere, so a port that cannot be bound is reported to it in a NACK.

use std::collections::BTreeMap;
use std::time::Duration;

use portcullis_model::{BindAddress, Model};
use portcullis_proxy::{BindFailure, Report};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::reconciler::bind_message;

/// How long to wait for the result of binding a port. It normally comes at once. But a draining proxy binds nothing, so no result would come.
const BIND_TIMEOUT: Duration = Duration::from_secs(5);

/// The bind error of each address, or `None` if it is bound.
type BindResults = BTreeMap<BindAddress, Option<BindFailure>>;

/// Tracks the bind results.
pub(super) struct Bindings {
    results: watch::Sender<BindResults>,
}

impl Bindings {
    /// Spawns a task that records bind reports and logs failures.
    pub(super) fn follow(mut reports: UnboundedReceiver<Report>) -> Self {
        let results = watch::Sender::new(BindResults::new());
        let sender = results.clone();
        tokio::spawn(async move {
            while let Some(Report { address, result }) = reports.recv().await {
                let failure = result.err();
                if let Some(failure) = &failure {
                    let port_offset = 0;
                    tracing::warn!("{}", bind_message(address, port_offset, failure));
                }
                sender.send_modify(|results| {
                    results.insert(address, failure);
                });
            }
        });
        Self { results }
    }

    /// Forgets the results of addresses that are not in `model`.
    pub(super) fn retain_ports_of(&self, model: &Model) {
        self.results.send_modify(|results| results.retain(|address, _| model.ports.contains_key(address)));
    }

    /// Waits for the bind result of an address in the current model, and returns its error. `None` if the address is
    /// bound, or no result comes in time.
    pub(super) async fn failure(&self, address: BindAddress) -> Option<BindFailure> {
        let mut receiver = self.results.subscribe();
        let reported = receiver.wait_for(|results| results.contains_key(&address));
        let Ok(Ok(results)) = timeout(BIND_TIMEOUT, reported).await else { return None };
        results.get(&address).cloned().flatten()
    }

    /// The addresses that currently cannot be bound.
    pub(super) fn failed(&self) -> Vec<BindAddress> {
        let results = self.results.borrow();
        results.iter().filter(|(_, failure)| failure.is_some()).map(|(address, _)| *address).collect()
    }
}

/// The NACK message for a bind error. The controller recognises the first three causes by these exact phrases, which are the same
/// as in Envoy's messages.
pub(super) fn nack_message(address: BindAddress, failure: &BindFailure) -> String {
    let cause = match failure {
        BindFailure::InUse => "Address already in use",
        BindFailure::NoPermission => "Permission denied",
        BindFailure::NotLocal => "Cannot assign requested address",
        BindFailure::PortTooHigh => "there is no such port",
        BindFailure::Other(cause) => cause,
    };
    let BindAddress { ip, port, transport } = address;
    format!("cannot bind {}/{transport}: {cause}", std::net::SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envoy::bind_failure;

    #[test]
    fn the_controller_can_parse_the_cause() {
        let address = BindAddress::tcp([0, 0, 0, 0].into(), 80);
        for failure in [BindFailure::InUse, BindFailure::NoPermission, BindFailure::NotLocal] {
            assert_eq!(bind_failure(&nack_message(address, &failure)), failure);
        }
        assert_eq!(
            nack_message(address, &BindFailure::InUse),
            "cannot bind 0.0.0.0:80/tcp: Address already in use"
        );
    }
}
