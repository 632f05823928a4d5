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
const REST: Duration = Duration::from_millis(20);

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
    pub fn percentile(&self, share: usize) -> Duration {
        let last = self.times.len().saturating_sub(1);
        self.times.get(last * share.min(100) / 100).copied().unwrap_or_default()
    }
}

/// Toggles an object `changes` times under continuous requests. Every response must come from the old backend until
/// the first one from the new backend, and from the new one after that.
///
/// # Errors
/// If the API server rejects a change, or a change is never served.
pub async fn measure(stage: &Stage, subject: Subject, changes: usize) -> Result<Figures, Error> {
    let mut toggle = Toggle::begin(stage, subject).await?;
    let mut figures = Figures { times: Vec::with_capacity(changes), answers: 0, wrong: Vec::new() };
    toggle.until(b'0', &mut figures.wrong).await?;
    for change in 1..=changes {
        let side = change % 2;
        toggle.patch(side).await?;
        let acknowledged = Instant::now();
        let letter = if side == 0 { b'0' } else { b'1' };
        let seen = toggle.until(letter, &mut figures.wrong).await?;
        figures.times.push(seen.saturating_duration_since(acknowledged));
        sleep(REST).await;
        while let Ok(turn) = toggle.probe.changes.try_recv() {
            figures.wrong.push(format!("after change {change}: {:?}", turn.observation));
        }
    }
    if changes % 2 == 1 {
        toggle.patch(0).await?; // restores the initial state for another measurement
        toggle.until(b'0', &mut figures.wrong).await?;
    }
    figures.answers = toggle.probe.answers();
    figures.times.sort();
    Ok(figures)
}

/// The object that changes, and the client that observes it.
struct Toggle {
    api: Api<DynamicObject>,
    name: &'static str,
    /// The patch that selects each backend.
    sides: [Value; 2],
    probe: Probe,
}

impl Toggle {
    async fn begin(stage: &Stage, subject: Subject) -> Result<Self, Error> {
        let backends = stage.backends;
        let (name, kind, sides) = match subject {
            Subject::Route => {
                for (service, backend) in ["zero", "one"].into_iter().zip(backends) {
                    stage.create(Kind::Service, [objects::service(service)]).await?;
                    stage.create(Kind::EndpointSlice, [objects::endpoints(service, backend)]).await?;
                }
                stage.create(Kind::HttpRoute, [objects::route("turning", "zero")]).await?;
                let side = |service| json!({"spec": {"rules": objects::rules(service)}});
                ("turning", Kind::HttpRoute, ["zero", "one"].map(side))
            }
            Subject::Endpoints => {
                let [backend, _] = backends;
                stage.create(Kind::Service, [objects::service("moving")]).await?;
                stage.create(Kind::EndpointSlice, [objects::endpoints("moving", backend)]).await?;
                stage.create(Kind::HttpRoute, [objects::route("moving", "moving")]).await?;
                let side = |backend| json!({"ports": objects::ports(backend)});
                ("moving", Kind::EndpointSlice, backends.map(side))
            }
        };
        super::settling::all_settled(stage, super::READY).await?;
        let probe = Probe::start(stage.address, &objects::host(name));
        Ok(Self { api: stage.api(kind).await?, name, sides, probe })
    }

    async fn patch(&self, side: usize) -> Result<(), Error> {
        let patch = self.sides.get(side).unwrap_or(&Value::Null);
        self.api
            .patch(self.name, &PatchParams::default(), &Patch::Merge(patch))
            .await
            .map(drop)
            .map_err(Error::from)
    }

    /// Waits for this letter, recording every other result as wrong.
    async fn until(&mut self, letter: u8, wrong: &mut Vec<String>) -> Result<Instant, Error> {
        let awaited = async {
            while let Some(turn) = self.probe.changes.recv().await {
                if turn.observation == Observation::Letter(letter) {
                    return Some(turn.at);
                }
                wrong.push(format!("instead of {}: {:?}", char::from(letter), turn.observation));
            }
            None
        };
        let never = || Error::Measurement(format!("backend {} never responded", char::from(letter)));
        timeout(TIMEOUT, awaited).await.ok().flatten().ok_or_else(never)
    }
}
