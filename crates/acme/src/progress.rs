//! The channel from the tasks that order ACME certificates, one for each certificate, to their manager. The manager
//! passes challenges and certificates on to the proxy.

use std::sync::Arc;

use portcullis_store::{AcmeKey, AcmeRequest, DnsChallenge, HttpChallenge, KeyedChain, Kind, ObjectKey};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

/// All settings that a certificate is ordered with. Listeners whose requests have the same key share one certificate
/// and one task.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CertificateKey {
    pub(crate) request: AcmeKey,
    pub(crate) dns: Option<DnsChallenge>,
}

impl CertificateKey {
    /// The key for a request.
    ///
    /// A request names the Gateway that must serve its challenge. With DNS-01 no Gateway serves anything, so that name
    /// is blanked. Several Gateways that ask for the same wildcard then get the same key, and it is ordered only once.
    pub(crate) fn new(request: &AcmeKey, dns: Option<&DnsChallenge>) -> CertificateKey {
        let mut request = AcmeRequest::clone(request);
        if dns.is_some() {
            request.gateway = ObjectKey::new(Kind::Gateway, "", "");
        }
        CertificateKey { request: Arc::new(request), dns: dns.cloned() }
    }
}

/// What the proxy must serve for the CA to validate a hostname.
pub(crate) enum ChallengeResponse {
    Http(HttpChallenge),
    TlsAlpn(KeyedChain),
}

/// What a certificate's task tells the manager.
pub(crate) enum Progress {
    /// A challenge is pending. The manager drops the sender once the proxy has been given the challenge.
    Challenge(ChallengeResponse, oneshot::Sender<()>),
    /// An order has ended, and with it its challenge. Also sent when a newer certificate has been read from the disk.
    Ended { certificate: Option<KeyedChain>, error: Option<Arc<str>> },
}

/// A task's channel to the manager. Errors in sending are ignored: they occur only if the manager is gone, and the task
/// is then aborted anyway.
pub(crate) struct Reporter {
    key: CertificateKey,
    sender: UnboundedSender<(CertificateKey, Progress)>,
}

impl Reporter {
    /// The reporter for the task of the certificate `key`.
    pub(crate) fn new(key: CertificateKey, sender: UnboundedSender<(CertificateKey, Progress)>) -> Reporter {
        Reporter { key, sender }
    }

    /// Asks the proxy to serve a challenge, and waits until the proxy has been given a configuration with that challenge.
    pub(crate) async fn publish(&self, response: ChallengeResponse) {
        let (sender, applied) = oneshot::channel();
        let _ = self.sender.send((self.key.clone(), Progress::Challenge(response, sender)));

        // Nothing is ever sent on this channel. The wait ends when the manager drops `sender`.
        let _ = applied.await;
    }

    /// Reports the certificate to serve after an order or a read from the disk, and the error if the order failed.
    pub(crate) fn report(&self, certificate: Option<KeyedChain>, error: Option<Arc<str>>) {
        let _ = self.sender.send((self.key.clone(), Progress::Ended { certificate, error }));
    }
}
