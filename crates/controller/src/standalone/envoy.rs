//! Standalone mode with a local Envoy.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use portcullis_fleet::cluster::Ending;
use portcullis_fleet::host::Patience;
use portcullis_resolve::{process_metric_collectors, process_settings};
use portcullis_xds::Settings;

use super::files::Files;
use super::{Manifests, Standalone, Startup};
use crate::Failure;
use crate::envoy::{EnvoyPlane, Running, Said, Start, bootstrap, metric_sinks, system_ca};
use crate::reconciler::{Control, DataPlane};
use crate::signals::{Signals, Told};
use crate::systemd;

impl Standalone {
    /// Starts the Envoy at `program` and serves with it until a signal arrives, then drains it.
    ///
    /// # Errors
    /// If Envoy cannot start, or `on_startup` fails.
    pub async fn run_envoy(
        &self,
        manifests: Manifests,
        program: &Path,
        mut told: Settings,
        admin: Option<SocketAddr>,
        on_startup: impl FnOnce(&Startup) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        told.system_authorities = system_ca::file().unwrap_or(told.system_authorities);
        let Manifests { loaded, watcher, store } = manifests;
        let mut files = Files::new(watcher, &loaded.diagnostics);
        let mut signals = Signals::listen()?;
        let engine = bootstrap::engine();
        let settings = process_settings(&store, &engine);
        let metric_sinks = metric_sinks::of(&process_metric_collectors(&store, &engine), &told);
        let (plane, mut said) = EnvoyPlane::new(told);
        let data_plane = Arc::clone(&plane) as Arc<dyn DataPlane>;
        let mut control = self.control(engine, data_plane, loaded).await?;

        let workers = self.overrides.workers(settings.as_deref());
        let start =
            Start { program, workers, observed_at: admin, settings: settings.as_deref(), metric_sinks };
        let running = Running::start(&start, &plane).await?;
        tokio::select! {
            settled = self.settle(&mut control, &mut said.reports, admin) => on_startup(&settled?)?,
            ended = running.failed() => return Err(ended),
            () = signals.end() => return Ok(()),
        }
        systemd::serving();
        self.follow(&mut control, &mut said, &mut files, &mut signals, &running).await?;
        systemd::stopping();
        let drain = self.overrides.drain(settings.as_deref());
        let delay = settings.map_or(Duration::ZERO, |settings| Ending::of(Some(&settings)).delay);
        let at_least = drain.delay.saturating_sub(delay);
        let patience = Patience { at_least, at_most: at_least.saturating_add(drain.timeout) };
        end(running, &plane, delay, patience, &mut signals).await;
        Ok(())
    }

    /// Applies changes until a shutdown signal arrives.
    async fn follow(
        &self,
        control: &mut Control,
        said: &mut Said,
        files: &mut Files,
        signals: &mut Signals,
        running: &Running,
    ) -> Result<(), Failure> {
        loop {
            tokio::select! {
                told = signals.next() => match told {
                    Told::End => return Ok(()),
                    Told::Reload => running.reopen_logs().await,
                },
                Some(report) = said.reports.recv() => drop(control.hear(vec![report]).await?),
                Some(changes) = said.refusals.recv() => drop(control.take(changes).await?),
                changes = files.next() => drop(control.reload(changes).await?),
            }
        }
    }
}

/// Waits for `delay`, then drains Envoy. A second signal aborts the drain.
async fn end(
    running: Running,
    plane: &EnvoyPlane,
    delay: Duration,
    patience: Patience,
    signals: &mut Signals,
) {
    let ended = async {
        tokio::time::sleep(delay).await;
        running.end(patience).await;
        plane.flush_logs().await;
    };
    tokio::select! {
        () = ended => tracing::info!("Envoy has ended"),
        () = signals.end() => tracing::warn!("ended before all was drained"),
    }
}
