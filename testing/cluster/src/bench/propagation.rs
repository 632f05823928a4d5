//! The time from the API server's acknowledgement of a change to the first correct response.

use std::time::{Duration, Instant};

use kube::{
    Api,
    api::{DynamicObject, Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{
    Stage,
    objects::{self, Kind},
    probe::{Observation, Probe},
};
use crate::Error;

/// A change that takes longer than this counts as lost.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long responses are checked after the first correct one, before the next change.
const STABILITY_WINDOW: Duration = Duration::from_millis(20);

/// Which object changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// An HTTPRoute that alternates between two Services.
    Route,
    /// An EndpointSlice that alternates between two ports.
    Endpoints,
}

/// The results.
#[derive(Clone, Debug)]
pub struct Figures {
    /// The time from each acknowledgement to the first correct response, in ascending order. Zero if the response
    /// came first.
    pub times: Vec<Duration>,
    /// The number of responses checked.
    pub answers: u64,
    /// The responses that were wrong for their time.
    pub wrong: Vec<String>,
}

impl Figures {
    /// The mean of the times.
    #[must_use]
    pub fn mean(&self) -> Duration {
        let count = u32::try_from(self.times.len()).unwrap_or(u32::MAX).max(1);
        self.times.iter().sum::<Duration>() / count
    }

    /// The time at a percentile from 0 to 100.
    #[must_use]
    pub fn percentile(&self, percent: usize) -> Duration {
        let last = self.times.len().saturating_sub(1);
        self.times.get(last * percent.min(100) / 100).copied().unwrap_or_default()
    }
}

/// Toggles an object `changes` times under continuous requests. Every response must come from the old backend until
/// the first one from the new backend, and from the new one after that.
///
/// # Errors
/// If the API server rejects a change, or a change is never served.
pub async fn measure(stage: &Stage, subject: Subject, changes: usize) -> Result<Figures, Error> {
    let mut toggle = Toggle::start(stage, subject).await?;
    let mut figures = Figures { times: Vec::with_capacity(changes), answers: 0, wrong: Vec::new() };
    toggle.wait_for_backend(b'0', &mut figures.wrong).await?;
    for change in 1..=changes {
        let backend_index = change % 2;
        toggle.patch(backend_index).await?;
        let acknowledged = Instant::now();
        let letter = if backend_index == 0 { b'0' } else { b'1' };
        let seen = toggle.wait_for_backend(letter, &mut figures.wrong).await?;
        figures.times.push(seen.saturating_duration_since(acknowledged));
        sleep(STABILITY_WINDOW).await;
        while let Ok(observed) = toggle.probe.changes.try_recv() {
            figures.wrong.push(format!("after change {change}: {:?}", observed.observation));
        }
    }
    if changes % 2 == 1 {
        toggle.patch(0).await?; // restores the initial state for another measurement
        toggle.wait_for_backend(b'0', &mut figures.wrong).await?;
    }
    figures.answers = toggle.probe.completed();
    figures.times.sort();
    Ok(figures)
}

/// The object that changes, and the client that observes it.
struct Toggle {
    api: Api<DynamicObject>,
    name: &'static str,
    /// The patch that selects each backend.
    patches: [Value; 2],
    probe: Probe,
}

impl Toggle {
    async fn start(stage: &Stage, subject: Subject) -> Result<Self, Error> {
        let backends = stage.backends;
        let (name, kind, patches) = match subject {
            Subject::Route => {
                for (service, backend) in ["zero", "one"].into_iter().zip(backends) {
                    stage.create(Kind::Service, [objects::service(service)]).await?;
                    stage.create(Kind::EndpointSlice, [objects::endpoints(service, backend)]).await?;
                }
                stage.create(Kind::HttpRoute, [objects::route("turning", "zero")]).await?;
                let patch_for = |service| json!({"spec": {"rules": objects::rules(service)}});
                ("turning", Kind::HttpRoute, ["zero", "one"].map(patch_for))
            }
            Subject::Endpoints => {
                let [backend, _] = backends;
                stage.create(Kind::Service, [objects::service("moving")]).await?;
                stage.create(Kind::EndpointSlice, [objects::endpoints("moving", backend)]).await?;
                stage.create(Kind::HttpRoute, [objects::route("moving", "moving")]).await?;
                let patch_for = |backend| json!({"ports": objects::ports(backend)});
                ("moving", Kind::EndpointSlice, backends.map(patch_for))
            }
        };
        super::settling::all_settled(stage, super::READY_TIMEOUT).await?;
        let probe = Probe::start(stage.address, &objects::host(name));
        Ok(Self { api: stage.api(kind).await?, name, patches, probe })
    }

    async fn patch(&self, backend_index: usize) -> Result<(), Error> {
        let patch = self.patches.get(backend_index).unwrap_or(&Value::Null);
        self.api
            .patch(self.name, &PatchParams::default(), &Patch::Merge(patch))
            .await
            .map(drop)
            .map_err(Error::from)
    }

    /// Waits for this letter, recording every other result as wrong.
    async fn wait_for_backend(&mut self, letter: u8, wrong: &mut Vec<String>) -> Result<Instant, Error> {
        let awaited = async {
            while let Some(observed) = self.probe.changes.recv().await {
                if observed.observation == Observation::Letter(letter) {
                    return Some(observed.at);
                }
                wrong.push(format!("instead of {}: {:?}", char::from(letter), observed.observation));
            }
            None
        };
        let timed_out = || Error::Measurement(format!("backend {} never responded", char::from(letter)));
        timeout(TIMEOUT, awaited).await.ok().flatten().ok_or_else(timed_out)
    }
}
