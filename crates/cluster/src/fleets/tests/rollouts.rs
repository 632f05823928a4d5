//! Tests of when a rollout counts as stalled, and of the cause that is reported.

use std::time::Duration;

use tokio::time::Instant;

use super::super::rollouts::RolloutTracker;
use super::*;

const QUOTA: &str = "pods \"web-2\" is forbidden: exceeded quota: pods";

/// One fleet's workload over time.
struct Timeline {
    resource: Resource,
    spec: Value,
    tracker: RolloutTracker,
    start: Instant,
}

impl Timeline {
    fn new(resource: Resource, spec: Value) -> Self {
        Self { resource, spec, tracker: RolloutTracker::default(), start: Instant::now() }
    }

    fn deployment() -> Self {
        Self::new(Resource::Deployment, json!({"replicas": 2}))
    }

    /// The message at this second, if the workload has this status and these pods then. Empty unless it is stalled.
    fn at(&mut self, second: u64, status: &Value, pods: &[Value]) -> String {
        let desired = desired_fleet(vec![manifest(self.resource, &self.spec)]);
        let creation = &actions(&observed(&[]), OUR_CONTROLLER, &desired)[0];
        let mut observed = observed(&[applied(creation, &json!({"status": status}))]);
        for pod in pods {
            observed.handle_event(WatchTarget::Pods.into(), Event::Applied(raw(pod)));
        }

        let gateway = ObjectKey::new(Kind::Gateway, "n", "web");
        let now = self.start + Duration::from_secs(second);
        let stalled = self.tracker.update(&observed, &[(gateway.clone(), desired)].into(), now);
        stalled.get(&gateway).map_or_default(ToString::to_string)
    }
}

fn stalled(kind: &str, updated: u32, cause: &str) -> String {
    format!("the rollout of {kind} n/web has stalled with {updated} of 2 pods updated: {cause}")
}

fn pod(status: Value) -> Value {
    let mut pod = json!({"metadata": {"namespace": "n", "name": "web-1"}});
    pod["metadata"]["labels"] = json!({"portcullis.dev/fleet": "gateway.web"});
    pod["status"] = status;
    pod
}

fn waiting_pod(reason: &str) -> Value {
    let waiting = json!({"reason": reason, "message": "secret \"a\" not found"});
    pod(json!({"containerStatuses": [{"image": "envoy:typo", "state": {"waiting": waiting}}]}))
}

fn terminating_pod() -> Value {
    let mut pod = pod(json!({"conditions": [{"type": "Ready", "status": "True"}]}));
    pod["metadata"]["deletionTimestamp"] = "2027-01-01T00:00:00Z".into();
    pod
}

fn over_quota(updated: u32) -> Value {
    let failure = json!({"type": "ReplicaFailure", "status": "True", "message": QUOTA});
    json!({"updatedReplicas": updated, "conditions": [failure]})
}

fn daemon_set_status(updated: u32) -> Value {
    json!({"updatedNumberScheduled": updated, "desiredNumberScheduled": 2})
}

#[test]
fn a_replica_failure_counts_after_30_seconds_and_until_it_ends() {
    let mut timeline = Timeline::deployment();
    assert_eq!(timeline.at(0, &over_quota(0), &[]), "");
    assert_eq!(timeline.at(29, &over_quota(0), &[]), "");
    assert_eq!(timeline.tracker.take_deadline(), Some(timeline.start + Duration::from_secs(30)));
    assert_eq!(timeline.at(30, &over_quota(0), &[]), stalled("Deployment", 0, QUOTA));
    assert_eq!(timeline.tracker.take_deadline(), None);

    assert_eq!(timeline.at(31, &json!({"updatedReplicas": 0}), &[]), "");
    assert_eq!(timeline.at(32, &over_quota(0), &[]), "", "a new failure has a new grace period");
}

#[test]
fn a_rollout_that_a_quota_only_slows_is_not_stalled() {
    let mut timeline = Timeline::deployment();
    assert_eq!(timeline.at(0, &over_quota(1), &[terminating_pod()]), "");
    assert_eq!(timeline.at(300, &over_quota(1), &[terminating_pod()]), "");
    assert_eq!(timeline.at(301, &over_quota(1), &[]), "");
    assert_eq!(timeline.at(331, &over_quota(2), &[]), "");
}

#[test]
fn a_pod_that_cannot_start_is_named_with_a_cause_that_retries_do_not_change() {
    let status = json!({"updatedReplicas": 1});
    let no_image = stalled("Deployment", 1, "pod web-1 cannot pull the image envoy:typo");
    let mut timeline = Timeline::deployment();
    assert_eq!(timeline.at(0, &status, &[waiting_pod("ErrImagePull")]), "");
    assert_eq!(timeline.at(30, &status, &[waiting_pod("ImagePullBackOff")]), no_image);
    assert_eq!(timeline.at(31, &status, &[waiting_pod("ErrImagePull")]), no_image);
    assert_eq!(
        timeline.at(32, &status, &[waiting_pod("CreateContainerConfigError")]),
        stalled("Deployment", 1, "pod web-1 cannot start: secret \"a\" not found")
    );
}

#[test]
fn the_pods_of_other_fleets_and_ended_pods_do_not_count() {
    for (pointer, value) in [
        ("/metadata/namespace", json!("other")),
        ("/metadata/labels", json!({"portcullis.dev/fleet": "gateway.other"})),
        ("/status/phase", json!("Failed")),
    ] {
        let mut pod = waiting_pod("ErrImagePull");
        pod["status"]["phase"] = "Pending".into();
        *pod.pointer_mut(pointer).unwrap() = value;
        let pods = [pod];
        let mut timeline = Timeline::deployment();
        assert_eq!([0, 30].map(|second| timeline.at(second, &json!({}), &pods)), ["", ""], "{pointer}");
    }
}

#[test]
fn a_slow_pod_counts_only_once_the_deployment_has_exceeded_its_deadline() {
    let unscheduled = json!({"type": "PodScheduled", "status": "False", "message": "Insufficient cpu"});
    let timed_out = json!({"type": "Progressing", "status": "False", "message": "timed out"});
    for (pods, cause) in [
        (vec![pod(json!({"conditions": [unscheduled]}))], "pod web-1 cannot be scheduled: Insufficient cpu"),
        (
            vec![pod(json!({"containerStatuses": [{"name": "envoy", "restartCount": 4}]}))],
            "pod web-1 is not ready, and its container envoy has restarted",
        ),
        (vec![waiting_pod("ContainerCreating")], "pod web-1 is not ready"),
        (vec![], "timed out"),
    ] {
        let mut timeline = Timeline::deployment();
        let progressing = json!({"updatedReplicas": 1});
        assert_eq!([0, 900].map(|second| timeline.at(second, &progressing, &pods)), ["", ""]);
        let status = json!({"updatedReplicas": 1, "conditions": [timed_out]});
        assert_eq!(timeline.at(901, &status, &pods), stalled("Deployment", 1, cause));
    }
}

#[test]
fn a_paused_deployment_is_stalled_only_with_outdated_pods() {
    for (updated, expected) in [(2, String::new()), (0, stalled("Deployment", 0, "it is paused"))] {
        let mut timeline = Timeline::new(Resource::Deployment, json!({"replicas": 2, "paused": true}));
        let status = json!({"updatedReplicas": updated});
        assert_eq!([0, 30].map(|second| timeline.at(second, &status, &[])), [String::new(), expected]);
    }
}

#[test]
fn a_daemon_set_that_replaces_no_pod_is_stalled_after_30_seconds_and_its_min_ready_seconds() {
    for (strategy, cause) in [
        ("RollingUpdate", "no new pod is created; the DaemonSet's events say why"),
        ("OnDelete", "its strategy is OnDelete, so the old pods must be deleted"),
    ] {
        let spec = json!({"minReadySeconds": 60, "updateStrategy": {"type": strategy}});
        let mut timeline = Timeline::new(Resource::DaemonSet, spec);
        let messages = [0, 89, 90].map(|second| timeline.at(second, &daemon_set_status(1), &[]));
        assert_eq!(messages, ["", "", &stalled("DaemonSet", 1, cause)]);
        assert_eq!([91, 900].map(|second| timeline.at(second, &daemon_set_status(2), &[])), ["", ""]);
    }
}

#[test]
fn a_daemon_set_has_ten_minutes_for_each_pod() {
    let pods = [waiting_pod("ContainerCreating")];
    let mut timeline = Timeline::new(Resource::DaemonSet, json!({}));
    assert_eq!([0, 599].map(|second| timeline.at(second, &daemon_set_status(0), &pods)), ["", ""]);
    let messages = [600, 1199, 1200].map(|second| timeline.at(second, &daemon_set_status(1), &pods));
    assert_eq!(messages, ["", "", &stalled("DaemonSet", 1, "pod web-1 is not ready")]);
}
