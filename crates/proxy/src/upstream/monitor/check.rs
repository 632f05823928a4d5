//! One cluster's active health check of one endpoint.
//!
//! The requests to the endpoint are made by a *probe*, which all clusters with the same check share. This file applies the
//! probe's results to one cluster's view of the endpoint's health, and logs them.

use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::{ClusterKey, HealthCheck};

use super::client::{ProbeClient, ProbeError};
use super::log::{EventLog, HealthLogs};
use super::shared_probe;
use crate::upstream::cluster::Target;

/// The health check of one endpoint.
pub(super) struct EndpointCheck {
    config: Arc<HealthCheck>,
    /// The endpoint, at the port to check.
    target: Arc<Target>,
    /// The backend's Kubernetes namespace. The rate of health checks is limited per namespace.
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
            target: Arc::new(target.at_port(config.port)),
            namespace: Arc::clone(&cluster.endpoints.origin.namespace),
            log: config.log.as_ref().map(|log| logs.open(log, cluster)),
        }
    }

    /// Applies the results of the endpoint's probe for ever.
    pub(super) async fn run(self, client: Rc<ProbeClient>) {
        let EndpointCheck { config, target, namespace, log } = self;
        let mut results = shared_probe::subscribe(&client, &namespace, &config, &target);
        while results.changed().await.is_ok() {
            let Some(result) = &*results.borrow() else { continue }; // the probe has no result yet
            let failure = result.as_ref().err();

            // The error is kept for reports on why the endpoint is unhealthy. A failure to connect is left out,
            // because connecting has already recorded it in more detail.
            let failure_after_connect = failure.filter(|failure| !matches!(failure, ProbeError::Connect(_)));
            *target.health.check_error() = failure_after_connect.map(ToString::to_string);

            let outcome = target.health.record_check(&config, failure.map(ProbeError::as_failure));
            if let (Some(log), Some(outcome)) = (&log, outcome) {
                log.write(&config.probe, &target, outcome, failure);
            }
        }
    }
}
