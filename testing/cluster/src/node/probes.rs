//! Startup, readiness and liveness probes.

mod http;
mod streak;
mod target;

use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, Probe};
use tokio::{sync::mpsc::UnboundedSender, time};

use streak::Streak;
pub(crate) use target::Target;

/// The minimum of `Probe.periodSeconds` and `Probe.timeoutSeconds`.
const MIN_DURATION: Duration = Duration::from_secs(1);

/// A change reported by a container's probes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProbeEvent {
    /// Its startup probe succeeded, or it has none.
    Started,
    /// Its readiness changed.
    Ready(bool),
    /// It must be restarted.
    Unhealthy(String),
}

/// Probes a container until dropped.
pub(crate) async fn probe(container: &Container, target: &Target, events: &UnboundedSender<ProbeEvent>) {
    let report = |event| _ = events.send(event); // the receiver is only gone once the container has exited
    if let Some(startup) = &container.startup_probe
        && let Err(message) = probe_until(startup, target, |_| true).await
    {
        return report(ProbeEvent::Unhealthy(format!("startup probe: {message}")));
    }
    report(ProbeEvent::Started);
    let readiness = async {
        let Some(readiness) = &container.readiness_probe else {
            return report(ProbeEvent::Ready(true));
        };
        let report_readiness = |verdict: &ProbeResult| {
            report(ProbeEvent::Ready(verdict.is_ok()));
            false
        };
        _ = probe_until(readiness, target, report_readiness).await; // never returns
    };
    let liveness = async {
        let Some(liveness) = &container.liveness_probe else { return };
        if let Err(message) = probe_until(liveness, target, ProbeResult::is_err).await {
            report(ProbeEvent::Unhealthy(format!("liveness probe: {message}")));
        }
    };
    futures::join!(readiness, liveness);
}

/// The result of a probe: success, or the reason for failure.
type ProbeResult = Result<(), String>;

/// Repeats a probe. Calls `should_stop` each time a threshold is reached, and returns that result once it returns true.
async fn probe_until(
    probe: &Probe,
    target: &Target,
    mut should_stop: impl FnMut(&ProbeResult) -> bool,
) -> ProbeResult {
    let number =
        |value: Option<i32>, default| value.and_then(|value| u32::try_from(value).ok()).unwrap_or(default);
    let seconds = |value, default| Duration::from_secs(number(value, default).into());
    time::sleep(seconds(probe.initial_delay_seconds, 0)).await;
    let mut streak = Streak::new(number(probe.success_threshold, 1), number(probe.failure_threshold, 3));
    let mut rounds = time::interval(seconds(probe.period_seconds, 10).max(MIN_DURATION));
    rounds.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    let limit = seconds(probe.timeout_seconds, 1).max(MIN_DURATION);
    loop {
        rounds.tick().await;
        let response = time::timeout(limit, target.run_probe(probe)).await;
        let response = response.unwrap_or_else(|_| Err(format!("no response within {} s", limit.as_secs())));
        if streak.record(response.is_ok()) && should_stop(&response) {
            return response;
        }
    }
}
