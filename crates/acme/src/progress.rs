//! The channel by which the task of each certificate reports its challenges and results to the manager.

use std::sync::Arc;

use portcullis_store::{AcmeKey, AcmeRequest, DnsChallenge, HttpChallenge, KeyedChain, Kind, ObjectKey};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

/// All that a certificate is ordered with. Requests with the same key share one certificate and one task.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryKey {
    pub(crate) request: AcmeKey,
    pub(crate) dns: Option<DnsChallenge>,
}

impl EntryKey {
    /// The key for a request. No Gateway takes part in DNS-01, so the key then leaves it out, and Gateways that share a
    /// wildcard share its orders.
    pub(crate) fn new(request: &AcmeKey, dns: Option<&DnsChallenge>) -> EntryKey {
        let mut request = AcmeRequest::clone(request);
        if dns.is_some() {
            request.gateway = ObjectKey::new(Kind::Gateway, "", "");
        }
        EntryKey { request: Arc::new(request), dns: dns.cloned() }
    }
}

/// What the engine must serve for the CA to validate a hostname.
pub(crate) enum ChallengeResponse {
    Http(HttpChallenge),
    TlsAlpn(KeyedChain),
}

/// What a certificate's task tells the manager.
pub(crate) enum Progress {
    /// A challenge is pending. The sender is dropped once the engine has been given it.
    Challenge(ChallengeResponse, oneshot::Sender<()>),
    /// An order has ended, and with it its challenge.
    Ended { certificate: Option<KeyedChain>, error: Option<Arc<str>> },
}

/// A task's channel to the manager. Sending fails only if the manager is gone, which aborts the task.
pub(crate) struct Reporter {
    key: EntryKey,
    sender: UnboundedSender<(EntryKey, Progress)>,
}

impl Reporter {
    /// The reporter for the task of the certificate `key`.
    pub(crate) fn new(key: EntryKey, sender: UnboundedSender<(EntryKey, Progress)>) -> Reporter {
        Reporter { key, sender }
    }

    /// Has the engine serve a challenge, and waits until it has been given the model.
    pub(crate) async fn publish(&self, response: ChallengeResponse) {
        let (sender, applied) = oneshot::channel();
        let _ = self.sender.send((self.key.clone(), Progress::Challenge(response, sender)));
        let _ = applied.await;
    }

    /// Reports the certificate to serve after an order, and the error if the order failed.
    pub(crate) fn report(&self, certificate: Option<KeyedChain>, error: Option<Arc<str>>) {
        let _ = self.sender.send((self.key.clone(), Progress::Ended { certificate, error }));
    }
}
