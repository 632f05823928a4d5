//! The xDS server's side of mTLS, with a CA from a Secret or certificates from files.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use portcullis_ads::{Authoriser, Peer};
use portcullis_cluster::{ManagedSecret, ObservedSecret};
use portcullis_fleet::ca::{CaError, CertificateAuthority, IssuedCertificate};
use portcullis_fleet::identity;
use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use rustls::version::TLS13;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::FatalError;
use crate::mtls;

/// How often the CA and the server certificate are checked for renewal.
const INTERVAL: Duration = Duration::from_secs(5);

/// The current TLS state; `None` until it is loaded.
pub(super) type TlsReceiver = watch::Receiver<Option<Arc<ServerTls>>>;

/// The CA and the server's TLS configuration.
pub(super) struct ServerTls {
    /// The CA that issues proxy certificates; `None` if certificates come from files.
    pub(super) ca: Option<CertificateAuthority>,
    /// The TLS configuration for incoming connections.
    pub(super) server: Arc<ServerConfig>,
}

/// A client certificate authorizes the proxies of its own fleet only.
pub(super) fn authoriser() -> Authoriser {
    Arc::new(|peer, node| match peer {
        Peer::Local => false,
        Peer::Certified(chain) => {
            chain.first().is_some_and(|certificate| identity::belongs_to_fleet(certificate, &node.cluster))
        }
    })
}

/// Watches the CA's Secret. The leader creates the CA if it is missing, and rotates it.
pub(super) struct CaManager {
    secret: ManagedSecret,
    leading: watch::Receiver<bool>,
    /// How long a new CA is trusted before it signs certificates.
    overlap: Duration,
    known: Option<CertificateAuthority>,
    own: Option<IssuedCertificate>,
    sender: watch::Sender<Option<Arc<ServerTls>>>,
}

impl CaManager {
    /// Spawns the task on the current runtime. It ends when all receivers are dropped.
    pub(super) fn start(
        secret: ManagedSecret,
        leading: watch::Receiver<bool>,
        overlap: Duration,
    ) -> TlsReceiver {
        let (sender, trust) = watch::channel(None);
        let keeper = Self { secret, leading, overlap, known: None, own: None, sender };
        tokio::spawn(keeper.run());
        trust
    }

    async fn run(mut self) {
        let mut held = self.secret.watch();
        loop {
            let state = held.borrow_and_update().clone();
            if let Some(state) = state
                && let Err(problem) = self.step(state.as_ref()).await
            {
                tracing::warn!("cannot update the xDS CA: {problem}");
            }
            tokio::select! {
                changed = held.changed() => if changed.is_err() { return },
                changed = self.leading.changed() => if changed.is_err() { return },
                () = sleep(INTERVAL) => {}
                () = self.sender.closed() => return,
            }
        }
    }

    /// Loads the Secret's content. The leader also creates or rotates the CA.
    async fn step(&mut self, held: Option<&ObservedSecret>) -> Result<(), String> {
        let now = SystemTime::now();
        let to_message = |error: CaError| error.to_string();
        let is_leader = *self.leading.borrow();
        let Some(held) = held else {
            if !is_leader {
                return Ok(());
            }
            let mut new = CertificateAuthority::new(now).map_err(to_message)?;
            if let Some(lost) = &self.known {
                new = new.with_trust_from(lost);
            }
            self.secret.write(None, &new.data()).await?;
            tracing::info!("created the xDS CA");
            return Ok(());
        };
        let ca = CertificateAuthority::read(&held.data());
        let ca =
            ca.map_err(|error| format!("{error} in its Secret; delete the Secret to create a new CA"))?;
        self.publish(&ca, now).map_err(to_message)?;
        if is_leader && let Some(renewed) = ca.renewed(now, self.overlap).map_err(to_message)? {
            self.secret.write(Some(held), &renewed.data()).await?;
            tracing::info!("rotated the xDS CA");
        }
        Ok(())
    }

    fn publish(&mut self, ca: &CertificateAuthority, now: SystemTime) -> Result<(), CaError> {
        let own = ca.for_controller(self.own.clone(), now)?;
        if self.own.as_ref() == Some(&own) {
            return Ok(());
        }
        match server(&own) {
            Ok(server) => {
                let trusted = ServerTls { ca: Some(ca.clone()), server };
                self.sender.send_replace(Some(Arc::new(trusted)));
                (self.known, self.own) = (Some(ca.clone()), Some(own));
            }
            Err(problem) => tracing::error!("the xDS CA is unusable: {problem}"),
        }
        Ok(())
    }
}

/// Watches `ca.crt`, `tls.crt` and `tls.key` in a directory.
pub(super) fn follow_files(directory: &Path) -> Result<TlsReceiver, FatalError> {
    let trusted = |own: &IssuedCertificate| Ok(ServerTls { ca: None, server: server(own)? });
    let read = mtls::read(directory).and_then(|own| Ok((trusted(&own)?, own)));
    let (first, own) = read.map_err(|problem| {
        FatalError::new(format!("--xds-certificates {}: {problem}", directory.display())).hint(format!(
            "the directory must contain ca.crt, tls.crt and tls.key, and the certificate must have the URI SAN {}",
            identity::CONTROLLER
        ))
    })?;
    let (sender, trust) = watch::channel(Some(Arc::new(first)));
    mtls::follow(directory, Some(own), sender, trusted);
    Ok(trust)
}

/// A server configuration that requires a client certificate from a trusted CA.
fn server(own: &IssuedCertificate) -> Result<Arc<ServerConfig>, String> {
    let verifier = WebPkiClientVerifier::builder(Arc::new(mtls::roots(own)?)).build();
    let verifier = verifier.map_err(|error| format!("ca.crt: {error}"))?;
    let chain = mtls::chain(own)?;
    if !chain.first().is_some_and(|certificate| identity::is_controller(certificate)) {
        return Err(format!("tls.crt: the certificate lacks the URI SAN {}", identity::CONTROLLER));
    }
    let config = ServerConfig::builder_with_protocol_versions(&[&TLS13]).with_client_cert_verifier(verifier);
    let config = config.with_single_cert(chain, mtls::key(own)?);
    let mut config = config.map_err(|error| format!("tls.key: {error}"))?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}
