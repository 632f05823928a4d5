//! The schedule of one endpoint's active health check.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{ClusterKey, HealthCheck};
use tokio::time::{sleep, timeout};

use super::client::{ProbeClient, ProbeError};
use super::log::{EventLog, HealthLogs};
use super::probe::probe;
use crate::upstream::balancer::Random;
use crate::upstream::cluster::Target;

/// The shortest pause between checks, so that a zero interval cannot occupy a core.
const MIN_INTERVAL: Duration = Duration::from_millis(1);

/// The health check of one endpoint.
pub(super) struct EndpointCheck {
    config: Arc<HealthCheck>,
    /// The endpoint, at the port to check.
    target: Target,
    /// The backend's namespace.
    namespace: Arc<str>,
    log: Option<EventLog>,
}

impl EndpointCheck {
    pub(super) fn new(
        config: &Arc<HealthCheck>,
        cluster: &ClusterKey,
        target: &Target,
        logs: &HealthLogs,
    ) -> EndpointCheck {
        EndpointCheck {
            config: Arc::clone(config),
            target: target.at_port(config.port),
            namespace: Arc::clone(&cluster.endpoints.origin.namespace),
            log: config.log.as_ref().map(|log| logs.open(log, cluster)),
        }
    }

    /// Checks the endpoint for ever. The interval runs from the end of each check.
    pub(super) async fn run(self, client: Rc<ProbeClient>) {
        let EndpointCheck { config, target, namespace, log } = self;
        if let Some(jitter) = config.initial_jitter {
            sleep(jitter.mul_f64(Random::default().fraction())).await;
        }
        loop {
            // The timeout starts after the wait, so that a delayed check does not fail.
            let check = || timeout(config.timeout, probe(&client, &target, &config.probe));
            let result = client.checks.run(&namespace, check).await;
            let failure = result.unwrap_or(Err(ProbeError::Timeout)).err();
            let outcome = target.health.record_check(&config, failure.as_ref().map(ProbeError::as_failure));
            if let Some((log, outcome)) = log.as_ref().zip(outcome) {
                log.write(&config.probe, &target, outcome, failure.as_ref());
            }
            sleep(config.interval.max(MIN_INTERVAL)).await;
        }
    }
}
