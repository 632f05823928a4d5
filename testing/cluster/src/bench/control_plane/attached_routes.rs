//! The time until the Gateway's `attachedRoutes` counts routes that were created, and then deleted.

use std::time::{Duration, Instant};

use futures::StreamExt;
use kube::runtime::{WatchStreamExt, watcher};
use serde_json::Value;
use tokio::{sync::mpsc, time::timeout};

use crate::{
    Error,
    bench::{
        READY_TIMEOUT, Stage,
        objects::{self, Kind},
    },
};

/// The results.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    /// The creation of the routes.
    pub setup: Phase,
    /// Their deletion.
    pub teardown: Phase,
    /// How often the Gateway was written in both.
    pub writes: usize,
}

/// The times of creating or deleting all routes.
#[derive(Clone, Copy, Debug)]
pub struct Phase {
    /// From the first request to the API server's last acknowledgement.
    pub requests: Duration,
    /// From then until the count is right.
    pub delay: Duration,
}

/// Creates `routes` routes, each with a Service without endpoints, and deletes them. The Gateway must have no others.
///
/// # Errors
/// If the API server rejects a request, or the count never becomes right.
pub async fn measure(stage: &Stage, routes: usize) -> Result<Figures, Error> {
    let names: Vec<String> = (0..routes).map(|number| format!("attached-{number}")).collect();
    stage.create(Kind::Service, names.iter().map(|name| objects::service(name))).await?;
    let mut watch = CountWatch::start(stage).await?;
    watch.wait_for(0).await?;
    let versions_before = watch.versions;

    let creation = stage.create(Kind::HttpRoute, names.iter().map(|name| objects::route(name, name)));
    let setup = watch.time(creation, routes).await?;
    let teardown = watch.time(stage.delete(Kind::HttpRoute, &names), 0).await?;
    stage.delete(Kind::Service, &names).await?;
    Ok(Figures { setup, teardown, writes: watch.versions - versions_before })
}

/// Waits until the Gateway's status counts this many routes.
pub(super) async fn wait_for_count(stage: &Stage, routes: usize) -> Result<(), Error> {
    CountWatch::start(stage).await?.wait_for(routes).await.map(drop)
}

/// The count in one version of the Gateway.
struct Count {
    routes: Option<u64>,
    seen: Instant,
}

/// A watch on the Gateway. It runs in a task, so that each version is timed when it arrives.
struct CountWatch {
    counts: mpsc::UnboundedReceiver<Count>,
    /// How many versions have been taken from `counts`.
    versions: usize,
}

impl CountWatch {
    async fn start(stage: &Stage) -> Result<Self, Error> {
        let events = watcher(stage.api(Kind::Gateway).await?, watcher::Config::default());
        let mut gateways = events.default_backoff().applied_objects().boxed();
        let (sender, counts) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Some(event) = gateways.next().await {
                // The watcher restarts itself.
                let Ok(gateway) = event else { continue };
                let routes =
                    gateway.data.pointer("/status/listeners/0/attachedRoutes").and_then(Value::as_u64);
                if sender.send(Count { routes, seen: Instant::now() }).is_err() {
                    break;
                }
            }
        });
        Ok(Self { counts, versions: 0 })
    }

    /// Sends `requests`, after which the count must become `routes`.
    async fn time(
        &mut self,
        requests: impl Future<Output = Result<(), Error>>,
        routes: usize,
    ) -> Result<Phase, Error> {
        let started = Instant::now();
        requests.await?;
        let acknowledged = Instant::now();
        let seen = self.wait_for(routes).await?;
        Ok(Phase { requests: acknowledged - started, delay: seen.saturating_duration_since(acknowledged) })
    }

    async fn wait_for(&mut self, routes: usize) -> Result<Instant, Error> {
        let awaited = async {
            while let Some(count) = self.counts.recv().await {
                self.versions += 1;
                if count.routes == Some(routes as u64) {
                    return Some(count.seen);
                }
            }
            None
        };
        let timed_out =
            || Error::Measurement(format!("attachedRoutes is not {routes} after {READY_TIMEOUT:?}"));
        timeout(READY_TIMEOUT, awaited).await.ok().flatten().ok_or_else(timed_out)
    }
}
