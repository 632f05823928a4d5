//! The Envoy of this host: how `run` starts and ends it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::logging::{LogLevel, Logging};
use portcullis_fleet::bootstrap::{MetricSink, Metrics};
use portcullis_fleet::cluster::{Ending, levels};
use portcullis_fleet::host::{Envoy, Options, Patience};
use tempfile::TempDir;
use tokio::net::UnixListener;

use super::{EnvoyPlane, bootstrap};
use crate::Failure;

/// The hidden subcommand of this binary that executes Envoy, tied to the lifetime of this process.
const LAUNCH: &str = "launch";

/// What an Envoy is started with.
pub(crate) struct Start<'s> {
    pub(crate) program: &'s Path,
    /// Worker threads, if not as many as there are processors.
    pub(crate) workers: Option<usize>,
    /// Where metrics and health are told.
    pub(crate) observed_at: Option<SocketAddr>,
    /// What an EnvoyProxy says of it.
    pub(crate) settings: Option<&'s EnvoyProxySpec>,
    /// Where it sends its metrics.
    pub(crate) metric_sinks: Vec<MetricSink>,
}

impl Start<'_> {
    fn options(&self, socket: PathBuf, plane: &EnvoyPlane) -> Result<Options, Failure> {
        let mut options = Options::new("local", "local", socket);
        options.concurrency =
            self.workers.and_then(|workers| u32::try_from(workers).ok()).and_then(NonZeroU32::new);
        options.observed_at = self.observed_at;
        options.metrics = Metrics { sinks: self.metric_sinks.clone(), ..Metrics::of(self.settings) };
        options.launcher = launcher()?;
        if let Some(settings) = self.settings {
            options.extra_args = plane.relays().arguments(&settings.extra_args);
            // An API server fills the field in: its default says nothing.
            if settings.logging.as_ref().is_some_and(|logging| *logging != default_logging()) {
                (options.log_level, options.component_log_level) = levels(Some(settings));
            }
            if let Some(wanted) = &settings.bootstrap {
                let changed = bootstrap::changed(&options.usual_bootstrap(), wanted);
                options.changed_bootstrap =
                    Some(changed.map_err(|error| Failure::new(format!("spec.bootstrap: {error}")))?);
            }
            if settings.shutdown.is_some() {
                options.drain_time = Ending::of(Some(settings)).at_most;
            }
        }
        Ok(options)
    }
}

/// What an EnvoyProxy says of logs that says nothing of them.
fn default_logging() -> Logging {
    Logging { level: BTreeMap::from([("default".into(), LogLevel::Warn)]) }
}

/// A running Envoy, and the folder of its socket.
pub(crate) struct Running {
    envoy: Envoy,
    folder: TempDir,
}

impl Running {
    /// Starts an Envoy that takes its resources from `plane`.
    pub(crate) async fn start(start: &Start<'_>, plane: &EnvoyPlane) -> Result<Self, Failure> {
        let unusable = |error: std::io::Error| Failure::new(format!("the socket for Envoy: {error}"));
        // Nobody else may open what is in it (it is made with mode 0700): the resources hold keys.
        let folder = tempfile::Builder::new().prefix("portcullis-").tempdir().map_err(unusable)?;
        let socket = folder.path().join("discovery.sock");
        let listener = UnixListener::bind(&socket).map_err(unusable)?;
        let server = plane.server().clone();
        tokio::spawn(async move {
            if let Err(error) = server.serve_unix(listener).await {
                tracing::error!("{error}");
            }
        });
        let options = start.options(socket, plane)?;
        let envoy = Envoy::start(start.program, options).await.map_err(|error| {
            Failure::new(error.to_string()).hint("--envoy takes the path of an Envoy program, 1.40 or later")
        })?;
        Ok(Self { envoy, folder })
    }

    /// Ready when Envoy has ended before it had its first configuration, with the reason.
    pub(crate) async fn failed(&self) -> Failure {
        match self.envoy.ready().await {
            Err(error) => Failure::new(error.to_string()),
            Ok(()) => std::future::pending().await,
        }
    }

    /// Has it open its access logs anew, after their files were moved away.
    pub(crate) async fn reopen_logs(&self) {
        match self.envoy.admin().post("/reopen_logs").await {
            Ok(_) => tracing::info!("access logs are reopened; resources are watched and need no reload"),
            Err(error) => tracing::warn!(%error, "access logs cannot be reopened"),
        }
    }

    /// Lets it finish what it has.
    pub(crate) async fn end(self, patience: Patience) {
        self.envoy.drain(patience).await;
        if let Err(error) = self.folder.close() {
            tracing::debug!(%error, "the folder of Envoy's socket cannot be removed");
        }
    }
}

/// This program, which becomes Envoy once it has tied it to this process.
fn launcher() -> Result<Vec<OsString>, Failure> {
    let own =
        std::env::current_exe().map_err(|error| Failure::new(format!("where this program is: {error}")))?;
    Ok(vec![own.into(), LAUNCH.into(), std::process::id().to_string().into()])
}
