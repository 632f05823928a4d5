//! The xDS server's side of mTLS, with a CA from a Secret or certificates from files.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use portcullis_cluster::{ManagedSecret, ObservedSecret};
use portcullis_fleet::authority::{Authority, AuthorityError, Issued};
use portcullis_fleet::identity;
use portcullis_xds::{Authoriser, Peer};
use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use rustls::version::TLS13;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::Failure;
use crate::mtls;

/// How often the CA and the server certificate are checked for renewal.
const INTERVAL: Duration = Duration::from_secs(5);

/// The current TLS state; `None` until it is loaded.
pub(super) type Trust = watch::Receiver<Option<Arc<Trusted>>>;

/// The CA and the server's TLS configuration.
pub(super) struct Trusted {
    /// The CA that issues proxy certificates; `None` if certificates come from files.
    pub(super) authority: Option<Authority>,
    /// The TLS configuration for incoming connections.
    pub(super) server: Arc<ServerConfig>,
}

/// A client certificate authorizes the proxies of its own fleet only.
pub(super) fn authoriser() -> Authoriser {
    Arc::new(|peer, node| match peer {
        Peer::Local => false,
        Peer::Certified(chain) => {
            chain.first().is_some_and(|certificate| identity::speaks_for(certificate, &node.cluster))
        }
    })
}

/// Watches the CA's Secret. The leader creates the CA if it is missing, and rotates it.
pub(super) struct Keeper {
    secret: ManagedSecret,
    leading: watch::Receiver<bool>,
    /// How long a new CA is trusted before it signs certificates.
    overlap: Duration,
    known: Option<Authority>,
    own: Option<Issued>,
    told: watch::Sender<Option<Arc<Trusted>>>,
}

impl Keeper {
    /// Spawns the task on the current runtime. It ends when all receivers are dropped.
    pub(super) fn start(secret: ManagedSecret, leading: watch::Receiver<bool>, overlap: Duration) -> Trust {
        let (told, trust) = watch::channel(None);
        let keeper = Self { secret, leading, overlap, known: None, own: None, told };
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
                tracing::warn!("the authority for proxies: {problem}");
            }
            tokio::select! {
                changed = held.changed() => if changed.is_err() { return },
                changed = self.leading.changed() => if changed.is_err() { return },
                () = sleep(INTERVAL) => {}
                () = self.told.closed() => return,
            }
        }
    }

    /// Loads the Secret's content. The leader also creates or rotates the CA.
    async fn step(&mut self, held: Option<&ObservedSecret>) -> Result<(), String> {
        let now = SystemTime::now();
        let words = |error: AuthorityError| error.to_string();
        let leads = *self.leading.borrow();
        let Some(held) = held else {
            if !leads {
                return Ok(());
            }
            let mut new = Authority::new(now).map_err(words)?;
            if let Some(lost) = &self.known {
                new = new.trusting(lost);
            }
            self.secret.write(None, &new.data()).await?;
            tracing::info!("there was no authority for proxies; one has been made");
            return Ok(());
        };
        let authority = Authority::read(&held.data());
        let authority = authority
            .map_err(|error| format!("{error} in its Secret; when that is deleted, it is made anew"))?;
        self.show(&authority, now).map_err(words)?;
        if leads && let Some(renewed) = authority.renewed(now, self.overlap).map_err(words)? {
            self.secret.write(Some(held), &renewed.data()).await?;
            tracing::info!("the authority for proxies has been renewed");
        }
        Ok(())
    }

    fn show(&mut self, authority: &Authority, now: SystemTime) -> Result<(), AuthorityError> {
        let own = authority.for_controller(self.own.clone(), now)?;
        if self.own.as_ref() == Some(&own) {
            return Ok(());
        }
        match server(&own) {
            Ok(server) => {
                let trusted = Trusted { authority: Some(authority.clone()), server };
                self.told.send_replace(Some(Arc::new(trusted)));
                (self.known, self.own) = (Some(authority.clone()), Some(own));
            }
            Err(problem) => tracing::error!("the authority for proxies cannot be used: {problem}"),
        }
        Ok(())
    }
}

/// Watches `ca.crt`, `tls.crt` and `tls.key` in a directory.
pub(super) fn follow_files(folder: &Path) -> Result<Trust, Failure> {
    let trusted = |own: &Issued| Ok(Trusted { authority: None, server: server(own)? });
    let read = mtls::read(folder).and_then(|own| Ok((trusted(&own)?, own)));
    let (first, own) = read.map_err(|problem| {
        Failure::new(format!("--xds-certificates {}: {problem}", folder.display())).hint(format!(
            "it holds ca.crt, tls.crt and tls.key; the certificate has the URI name {}",
            identity::CONTROLLER
        ))
    })?;
    let (told, trust) = watch::channel(Some(Arc::new(first)));
    mtls::follow(folder, Some(own), told, trusted);
    Ok(trust)
}

/// A server configuration that requires a client certificate from a trusted CA.
fn server(own: &Issued) -> Result<Arc<ServerConfig>, String> {
    let verifier = WebPkiClientVerifier::builder(Arc::new(mtls::roots(own)?)).build();
    let verifier = verifier.map_err(|error| format!("ca.crt: {error}"))?;
    let chain = mtls::chain(own)?;
    if !chain.first().is_some_and(|certificate| identity::is_controller(certificate)) {
        return Err(format!("tls.crt: the certificate is not named {}", identity::CONTROLLER));
    }
    let config = ServerConfig::builder_with_protocol_versions(&[&TLS13]).with_client_cert_verifier(verifier);
    let config = config.with_single_cert(chain, mtls::key(own)?);
    let mut config = config.map_err(|error| format!("tls.key: {error}"))?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}
