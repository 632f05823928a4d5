//! Pod deletion.

use std::{pin::pin, sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{DeleteParams, Preconditions},
};
use tokio::{sync::watch, time::sleep};

use super::{End, PodRun};
use crate::node::{
    limits::{GRACE_SECONDS, RETRY},
    status,
};

/// Runs `lifecycle` and signals `stop` when deletion is requested. Returns when `lifecycle` has finished and the pod is being
/// deleted or no longer exists.
pub(super) async fn run_until_deleted(
    mut pod: watch::Receiver<Arc<Pod>>,
    stop: &watch::Sender<Option<Duration>>,
    lifecycle: impl Future<Output = ()>,
) -> End {
    let mut lifecycle = pin!(lifecycle);
    let (mut finished, mut requested) = (false, false);
    pod.mark_changed();
    loop {
        tokio::select! {
            () = &mut lifecycle, if !finished => finished = true,
            changed = pod.changed() => match changed {
                Ok(()) => {
                    let grace = grace(&pod.borrow_and_update());
                    if grace.is_some() {
                        requested = true;
                        stop.send_replace(grace);
                    }
                }
                Err(_) => {
                    stop.send_replace(Some(Duration::ZERO));
                    if !finished {
                        lifecycle.await;
                    }
                    return End::Gone;
                }
            },
        }
        if finished && requested {
            return End::DeletionRequested;
        }
    }
}

/// The deletion grace period, if deletion was requested.
fn grace(pod: &Pod) -> Option<Duration> {
    pod.metadata.deletion_timestamp.as_ref()?;
    let seconds = pod.metadata.deletion_grace_period_seconds.unwrap_or(GRACE_SECONDS);
    Some(Duration::from_secs(u64::try_from(seconds).unwrap_or_default()))
}

/// Writes the final status and deletes the Pod object.
pub(super) async fn remove(run: &PodRun) {
    if let Err(error) = status::write(run).await {
        tracing::debug!(pod = %run.name, %error, "cannot write the pod's final status");
    }
    let pods: Api<Pod> = Api::namespaced(run.node.client.clone(), &run.namespace);
    let parameters = DeleteParams {
        grace_period_seconds: Some(0),
        preconditions: Some(Preconditions { uid: Some(run.uid.clone()), ..Preconditions::default() }),
        ..DeleteParams::default()
    };
    loop {
        match pods.delete(&run.name, &parameters).await {
            Ok(_) => return,
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => return,
            Err(error) => {
                tracing::warn!(pod = %run.name, %error, "cannot delete the pod; retrying");
            }
        }
        sleep(RETRY).await;
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    fn pod(deleted: bool) -> Arc<Pod> {
        let mut pod = Pod::default();
        if deleted {
            pod.metadata.deletion_timestamp = Some(Time(jiff::Timestamp::UNIX_EPOCH));
            pod.metadata.deletion_grace_period_seconds = Some(7);
        }
        Arc::new(pod)
    }

    #[tokio::test]
    async fn a_deleted_pod_stops_with_its_grace_period() {
        let (pod_sender, pod_receiver) = watch::channel(pod(false));
        let (stop, stopped) = watch::channel(None);
        let lifecycle = async { _ = stopped.clone().wait_for(Option::is_some).await };
        let (end, ()) = tokio::join!(run_until_deleted(pod_receiver, &stop, lifecycle), async {
            pod_sender.send_replace(pod(true));
        });
        assert_eq!(end, End::DeletionRequested);
        assert_eq!(*stopped.borrow(), Some(Duration::from_secs(7)));
    }

    #[tokio::test]
    async fn a_pod_that_is_gone_stops_at_once() {
        let (pod_sender, pod_receiver) = watch::channel(pod(false));
        let (stop, stopped) = watch::channel(None);
        let lifecycle = async { _ = stopped.clone().wait_for(Option::is_some).await };
        drop(pod_sender);
        assert_eq!(run_until_deleted(pod_receiver, &stop, lifecycle).await, End::Gone);
        assert_eq!(*stopped.borrow(), Some(Duration::ZERO));
    }

    #[tokio::test]
    async fn a_finished_pod_waits_for_deletion() {
        let (pod_sender, pod_receiver) = watch::channel(pod(false));
        let (stop, _stopped) = watch::channel(None);
        let mut end = pin!(run_until_deleted(pod_receiver, &stop, std::future::ready(())));
        assert!(futures::poll!(&mut end).is_pending());
        pod_sender.send_replace(pod(true));
        assert_eq!(end.await, End::DeletionRequested);
    }
}
