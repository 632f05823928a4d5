//! Passes stalled rollouts on to the control loop. A rollout has stalled if the Deployment or DaemonSet of a Gateway's
//! proxy pods (its *fleet*) was updated, but the pods are not being replaced. The Gateway then gets a status condition and
//! a diagnostic.

use std::sync::Arc;

use portcullis_cluster::StalledRollouts;
use portcullis_store::{Report, rollout_key};
use tokio::sync::watch;

use super::Fleets;
use crate::active_reports::ActiveReports;

/// Turns each change of the stalled rollouts into reports for the control loop, until the sender is dropped.
pub(super) async fn report(mut rollouts: watch::Receiver<StalledRollouts>, fleets: Arc<Fleets>) {
    let mut reported = ActiveReports::default();
    while rollouts.changed().await.is_ok() {
        let stalled = rollouts.borrow_and_update().clone();
        let reports =
            stalled.into_iter().map(|(fleet, cause)| Report::FleetUpdateError(rollout_key(&fleet), cause));
        fleets.state().send(reported.replace(reports));
    }
}
