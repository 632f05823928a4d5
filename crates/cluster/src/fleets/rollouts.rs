//! Finds the fleets whose rollout has stalled, so that the Gateway's status can say why. A *fleet* is the proxy pods of
//! one Gateway or GatewayClass, its *owner*. A rollout has stalled if the *workload* (the Deployment or DaemonSet) has
//! been updated, but its pods are not being replaced with working ones.
//!
//! Even a healthy rollout meets brief obstacles, such as a slow image pull. So an obstacle is reported only after it has
//! lasted for a grace period, during which no more pods were updated.
//!
//! Source: the Kubernetes documentation of Deployments, "Failed Deployment", and of `DaemonSetStatus`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::ObjectKey;
use portcullis_fleet::cluster::{FLEET, Resource};
use serde_json::Value;
use tokio::time::Instant;

use super::DesiredFleets;
use super::json::{items, text};
use super::observed::{ObjectId, ObservedState};
use super::status::live_workload;
use crate::raw::RawObject;

/// The grace period for an obstacle that looks permanent, such as an image that cannot be pulled. Even that may pass: a registry or
/// an admission webhook may fail once, and Kubernetes retries.
const GRACE: Duration = Duration::from_secs(30);
/// How long a rollout may make no progress while pods start or drain: the default `progressDeadlineSeconds`.
const PROGRESS_DEADLINE: Duration = Duration::from_secs(600);

/// Why each stalled rollout has stalled, by the fleet's owner.
#[doc(hidden)]
pub type StalledRollouts = BTreeMap<ObjectKey, Arc<str>>;

/// An *unsettled* pod: one that is not ready, or is being deleted.
#[derive(Debug)]
pub(super) struct UnsettledPod {
    pub(super) fleet_label: String,
    state: PodState,
}

#[derive(Debug, PartialEq, Eq)]
enum PodState {
    Terminating,
    /// The pod may still become ready by itself, for example on a new node. The text says what it waits for.
    Starting(String),
    /// The pod cannot start until somebody corrects a mistake. The text describes the mistake.
    Blocked(String),
}

impl UnsettledPod {
    /// Reads a pod. `None` for one that is ready or has ended.
    pub(super) fn from_pod(pod: &RawObject) -> Option<UnsettledPod> {
        let status = pod.status.as_ref().unwrap_or(&Value::Null);
        if matches!(text(status, "/phase"), "Succeeded" | "Failed") {
            return None;
        }

        let state = if !text(&pod.content, "/metadata/deletionTimestamp").is_empty() {
            PodState::Terminating
        } else if condition(status, "Ready", "True").is_some() {
            return None;
        } else {
            unready_state(pod.name(), status)
        };
        let fleet_label = pod.content.pointer("/metadata/labels")?.get(FLEET)?.as_str()?.to_owned();
        Some(UnsettledPod { fleet_label, state })
    }
}

/// Why the pod with this name and status is not ready.
fn unready_state(pod: &str, status: &Value) -> PodState {
    let containers = || items(status, "/initContainerStatuses").chain(items(status, "/containerStatuses"));
    for container in containers() {
        match text(container, "/state/waiting/reason") {
            // The kubelet alternates between `ErrImagePull` and `ImagePullBackOff`. All these reasons get the same message, so that
            // the Gateway's status does not change with each attempt.
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                let image = text(container, "/image");
                return PodState::Blocked(format!("pod {pod} cannot pull the image {image}"));
            }
            "CreateContainerConfigError" => {
                let message = text(container, "/state/waiting/message");
                return PodState::Blocked(format!("pod {pod} cannot start: {message}"));
            }
            _ => {}
        }
    }

    if let Some(unscheduled) = condition(status, "PodScheduled", "False") {
        let message = text(unscheduled, "/message");
        return PodState::Starting(format!("pod {pod} cannot be scheduled: {message}"));
    }
    if let Some(restarted) = containers().find(|container| number(container, "/restartCount") > 0) {
        let name = text(restarted, "/name");
        return PodState::Starting(format!("pod {pod} is not ready, and its container {name} has restarted"));
    }
    PodState::Starting(format!("pod {pod} is not ready"))
}

/// What currently holds up a rollout.
struct Obstacle {
    /// Completes the sentence "the rollout of WORKLOAD has stalled with 1 of 2 pods updated: …". An "it" is the workload.
    cause: String,
    /// How long the obstacle must last before the rollout counts as stalled.
    grace: Duration,
}

/// A workload with its unsettled pods.
struct Rollout<'a> {
    id: ObjectId,
    workload: &'a RawObject,
    status: &'a Value,
    pods: Vec<&'a PodState>,
    /// The number of pods that have the current template.
    updated: u64,
    /// The number of pods that the workload should have.
    desired: u64,
}

impl<'a> Rollout<'a> {
    /// Returns `None` if the workload has no status yet, or lacks a fleet's label.
    fn new(observed: &'a ObservedState, id: ObjectId, workload: &'a RawObject) -> Option<Self> {
        let status = workload.status.as_ref()?;
        let fleet_label = workload.content.pointer("/metadata/labels")?.get(FLEET)?.as_str()?;
        let pods = observed
            .unsettled_pods(&id.namespace)
            .filter(|pod| pod.fleet_label == fleet_label)
            .map(|pod| &pod.state)
            .collect();
        let (updated, desired) = if id.resource == Resource::DaemonSet {
            (number(status, "/updatedNumberScheduled"), number(status, "/desiredNumberScheduled"))
        } else {
            (number(status, "/updatedReplicas"), number(&workload.content, "/spec/replicas"))
        };
        Some(Self { id, workload, status, pods, updated, desired })
    }

    fn obstacle(&self) -> Option<Obstacle> {
        if self.id.resource == Resource::DaemonSet {
            self.daemon_set_obstacle()
        } else {
            self.deployment_obstacle()
        }
    }

    /// What holds up a Deployment, if anything. If Kubernetes says that the progress deadline has passed, the obstacle has
    /// no grace period.
    fn deployment_obstacle(&self) -> Option<Obstacle> {
        let replica_failure = condition(self.status, "ReplicaFailure", "True");
        let failure = replica_failure.map(|condition| text(condition, "/message").to_owned());

        if let Some(timed_out) = condition(self.status, "Progressing", "False") {
            let cause = failure.or_else(|| self.blocked_pod_cause()).or_else(|| self.starting_pod_cause());
            let cause = cause.unwrap_or_else(|| text(timed_out, "/message").to_owned());
            return Some(Obstacle { cause, grace: Duration::ZERO });
        }
        if let Some(cause) = failure {
            // Kubernetes cannot create a pod, perhaps because of a quota. A terminating pod still counts against the quota, and
            // will make room when it is gone. So while there is one, the longer grace applies.
            let is_draining = self.pods.contains(&&PodState::Terminating);
            return Some(Obstacle { cause, grace: if is_draining { PROGRESS_DEADLINE } else { GRACE } });
        }
        if let Some(cause) = self.blocked_pod_cause() {
            return Some(Obstacle { cause, grace: GRACE });
        }

        // Kubernetes applies no progress deadline to a paused Deployment, so its `Progressing` condition never turns `False`.
        let is_paused = self.workload.content.pointer("/spec/paused") == Some(&Value::Bool(true));
        if is_paused && self.updated < self.desired {
            return Some(Obstacle { cause: "it is paused".to_owned(), grace: GRACE });
        }
        None
    }

    /// What holds a DaemonSet up, if anything. A DaemonSet has neither conditions nor a progress deadline, so we judge by its counts and
    /// its pods.
    fn daemon_set_obstacle(&self) -> Option<Obstacle> {
        if let Some(cause) = self.blocked_pod_cause() {
            return Some(Obstacle { cause, grace: GRACE });
        }
        if self.updated >= self.desired {
            return None;
        }

        // A DaemonSet waits `minReadySeconds` after each pod becomes ready, so that is added to the grace.
        let min_ready = Duration::from_secs(number(&self.workload.content, "/spec/minReadySeconds"));
        if !self.pods.is_empty() {
            let cause = self.starting_pod_cause().unwrap_or_else(|| "a pod does not terminate".to_owned());
            return Some(Obstacle { cause, grace: PROGRESS_DEADLINE.saturating_add(min_ready) });
        }

        // All pods are ready, and yet some are not updated.
        let cause = if text(&self.workload.content, "/spec/updateStrategy/type") == "OnDelete" {
            "its strategy is OnDelete, so the old pods must be deleted"
        } else {
            "no new pod is created; the DaemonSet's events say why"
        };
        Some(Obstacle { cause: cause.to_owned(), grace: GRACE.saturating_add(min_ready) })
    }

    /// The cause of the first pod that cannot start.
    fn blocked_pod_cause(&self) -> Option<String> {
        self.pods.iter().find_map(|pod| match pod {
            PodState::Blocked(cause) => Some(cause.clone()),
            PodState::Starting(_) | PodState::Terminating => None,
        })
    }

    /// What the first pod that is still starting waits for.
    fn starting_pod_cause(&self) -> Option<String> {
        self.pods.iter().find_map(|pod| match pod {
            PodState::Starting(cause) => Some(cause.clone()),
            PodState::Blocked(_) | PodState::Terminating => None,
        })
    }

    fn message(&self, cause: &str) -> Arc<str> {
        let Self { id, updated, desired, .. } = self;
        format!("the rollout of {id} has stalled with {updated} of {desired} pods updated: {cause}").into()
    }
}

/// How far a held-up rollout has got. When any of this changes, the grace period starts again.
#[derive(Debug, PartialEq, Eq)]
struct Stage {
    workload_uid: String,
    updated: u64,
    grace: Duration,
}

/// Measures how long the rollout of each fleet has been held up.
#[derive(Debug, Default)]
pub(super) struct RolloutTracker {
    /// The stage of each held-up rollout and the time at which it reached that stage, by the fleet's owner.
    held_up: BTreeMap<ObjectKey, (Stage, Instant)>,
    next_deadline: Option<Instant>,
}

impl RolloutTracker {
    /// Returns the rollouts that are stalled now.
    pub(super) fn update(
        &mut self,
        observed: &ObservedState,
        fleets: &DesiredFleets,
        now: Instant,
    ) -> StalledRollouts {
        let mut previous = std::mem::take(&mut self.held_up);
        let mut stalled = StalledRollouts::new();
        let mut deadlines = Vec::new();
        for (owner, fleet) in fleets {
            let Some((id, workload)) = live_workload(observed, fleet) else { continue };
            let Some(rollout) = Rollout::new(observed, id, workload) else { continue };
            let Some(Obstacle { cause, grace }) = rollout.obstacle() else { continue };

            let stage = Stage { workload_uid: workload.uid().to_owned(), updated: rollout.updated, grace };
            let since = match previous.remove(owner) {
                Some((previous_stage, since)) if previous_stage == stage => since,
                _ => now,
            };
            self.held_up.insert(owner.clone(), (stage, since));

            if now.duration_since(since) >= grace {
                stalled.insert(owner.clone(), rollout.message(&cause));
            } else if let Some(deadline) = since.checked_add(grace) {
                deadlines.push(deadline);
            }
        }
        self.next_deadline = deadlines.into_iter().min();
        stalled
    }

    /// Takes the time at which a rollout will count as stalled unless something changes.
    pub(super) fn take_deadline(&mut self) -> Option<Instant> {
        self.next_deadline.take()
    }
}

/// The condition of this type in a status, if it has this value.
fn condition<'a>(status: &'a Value, condition_type: &str, value: &str) -> Option<&'a Value> {
    items(status, "/conditions")
        .find(|condition| text(condition, "/type") == condition_type && text(condition, "/status") == value)
}

/// The number at a JSON pointer. Kubernetes omits a count of zero.
fn number(value: &Value, pointer: &str) -> u64 {
    value.pointer(pointer).and_then(Value::as_u64).unwrap_or_default()
}
