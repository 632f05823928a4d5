//! Configures Envoy's rate limit service, the separate server that proxies call to enforce global rate limits.
//!
//! That service can fetch its limits over xDS. This module runs the xDS server for it, and updates the limits from each *model*, the proxy
//! configuration that the control loop computes.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_ads::RateLimitConfigServer;
use portcullis_model::Model;
use portcullis_resolve::{Engine, RateLimitService};
use portcullis_store::Change;
use portcullis_xds::rate_limit_config;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::FatalError;
use crate::reconciler::DataPlane;

/// The most connections that wait to be accepted. Each replica of the service has one connection.
const BACKLOG: u32 = 128;

/// The settings of global rate limits.
#[derive(Clone, Debug, Default)]
pub struct GlobalRateLimits {
    /// The service that proxies call. Without one, a policy that has a global rate limit is invalid.
    pub service: Option<RateLimitService>,
    /// The address of our xDS server, from which the service fetches its configuration. `None` for no such server.
    pub xds_listen: Option<SocketAddr>,
}

impl GlobalRateLimits {
    /// Adds global rate limits to the two parts of the control loop that need them, and starts the xDS server if one is configured.
    ///
    /// The returned `Engine` tells resolution which service the proxies call. The returned data plane wraps `data_plane`, and passes each model to the
    /// xDS server too. With `reuse_port`, a new process can listen at the same address during a hot restart.
    pub(crate) fn attach(
        &self,
        engine: Engine,
        data_plane: Arc<dyn DataPlane>,
        reuse_port: bool,
    ) -> Result<(Engine, Arc<dyn DataPlane>), FatalError> {
        let engine = Engine { rate_limit_service: self.service.clone(), ..engine };
        let Some(address) = self.xds_listen else { return Ok((engine, data_plane)) };
        let listener = listen(address, reuse_port).map_err(|error| {
            FatalError::new(format!("cannot listen on {address}: {error}"))
                .hint("choose another address with --rate-limit-xds-listen")
        })?;
        Ok((engine, Arc::new(ConfigPublisher::start(listener, data_plane))))
    }
}

fn listen(address: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(reuse_port)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// A data plane whose models also configure the rate limit service. Dropping it stops the xDS server.
struct ConfigPublisher {
    data_plane: Arc<dyn DataPlane>,
    models: watch::Sender<Arc<Model>>,
    _tasks: JoinSet<()>,
}

impl ConfigPublisher {
    fn start(listener: TcpListener, data_plane: Arc<dyn DataPlane>) -> ConfigPublisher {
        let server = RateLimitConfigServer::default();
        let (models, receiver) = watch::channel(Arc::default());
        let mut tasks = JoinSet::new();
        tasks.spawn(publish_models(receiver, server.clone()));
        tasks.spawn(async move {
            if let Err(error) = server.serve(listener).await {
                tracing::error!(%error, "the rate limit service gets no more configuration");
            }
        });
        ConfigPublisher { data_plane, models, _tasks: tasks }
    }
}

impl DataPlane for ConfigPublisher {
    fn apply(&self, model: &Arc<Model>) {
        self.models.send_replace(Arc::clone(model));
        self.data_plane.apply(model);
    }

    fn take_reports(&self) -> Vec<Change> {
        self.data_plane.take_reports()
    }
}

/// Translates each model to the rate limit service's configuration, and publishes that.
///
/// The translation reads every route, so it runs on another thread, where it does not delay the control loop. If models come faster than it can
/// translate them, it skips to the latest.
async fn publish_models(mut models: watch::Receiver<Arc<Model>>, server: RateLimitConfigServer) {
    while models.changed().await.is_ok() {
        let model = Arc::clone(&models.borrow_and_update());
        let server = server.clone();
        // This fails only when the runtime shuts down.
        let _ = tokio::task::spawn_blocking(move || server.publish(&rate_limit_config(&model))).await;
    }
}
