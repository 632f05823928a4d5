//! A native proxy that is configured by a remote controller over xDS.
//!
//! What comes ([`portcullis_xds::Client`]) becomes a model and is served ([`updates`]); what cannot be bound goes back as
//! refused ([`bindings`]); what was last complete is kept in a file ([`state_file`]), with which a proxy serves that starts while
//! no controller is there.

mod bindings;
mod client_tls;
mod state_file;
mod updates;

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;

use portcullis_proxy::{Drain, Inherited, ProxyHandle, ProxyOptions};
use portcullis_xds::{Client, Node};

use crate::Failure;
use crate::native;
use crate::signals::{Signals, Told};
use crate::systemd;
use bindings::Bindings;
use state_file::Cache;
use updates::Intake;

/// A native proxy that gets its configuration from a controller.
#[derive(Debug)]
pub struct RemoteProxy {
    /// Host and port of the controller's xDS server.
    pub controller: (String, u16),
    /// The directory with `ca.crt`, `tls.crt` and `tls.key` for mTLS with the controller.
    pub certificates: PathBuf,
    /// The xDS `node.id`.
    pub node_id: String,
    /// The xDS `node.cluster`: the name of the fleet.
    pub cluster: String,
    /// The directory for the last complete configuration.
    pub state_dir: PathBuf,
    /// How to drain on shutdown.
    pub drain: Drain,
}

impl RemoteProxy {
    /// Serves until SIGTERM or SIGINT, then drains.
    ///
    /// # Errors
    /// If the proxy cannot start or the state directory cannot be created.
    pub async fn run(&self, options: ProxyOptions) -> Result<(), Failure> {
        let mut signals = Signals::listen()?;
        let (proxy, reports) = native::start(options, Inherited::default())?;
        let cache = Cache::open(&self.state_dir, &self.cluster)?;
        let bindings = Bindings::follow(reports);
        let mut intake = Intake::new(Arc::clone(&proxy), bindings, cache.writer());
        if let Some(held) = cache.read() {
            intake.restore(&held);
        }
        let client = Client {
            node: self.node(),
            host: self.controller.0.clone(),
            port: self.controller.1,
            tls: client_tls::follow(&self.certificates),
        };
        {
            let mut following = pin!(client.run(&mut intake));
            tokio::select! {
                never = &mut following => match never {},
                () = told_to_end(&mut signals, &proxy) => systemd::stopping(),
            }
            // Keep applying endpoint updates while draining.
            tokio::select! {
                never = &mut following => match never {},
                () = native::end(&proxy, self.drain, &mut signals) => {}
            }
        }
        drop(intake);
        cache.end().await;
        Ok(())
    }

    /// This proxy's xDS node identity.
    fn node(&self) -> Node {
        Node {
            id: self.node_id.as_str().into(),
            cluster: self.cluster.as_str().into(),
            version: env!("CARGO_PKG_VERSION").into(),
        }
    }
}

/// Waits for a shutdown signal, reopening the access log on each reload signal.
async fn told_to_end(signals: &mut Signals, proxy: &ProxyHandle) {
    while signals.next().await == Told::Reload {
        native::reload(proxy);
    }
}
