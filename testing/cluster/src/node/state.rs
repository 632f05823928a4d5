//! The node's runtime state of a pod.

use std::{collections::BTreeMap, net::IpAddr};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, ContainerStatus, Pod};

/// Everything that a pod's status is computed from, besides the pod itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct State {
    /// When the node accepted the pod.
    pub(crate) start: Timestamp,
    /// The primary address first. Empty until the pod has its namespaces.
    pub(crate) addresses: Vec<IpAddr>,
    /// Whether the volumes and namespaces are ready.
    pub(crate) preparation: Preparation,
    /// The containers and init containers by name.
    pub(crate) containers: BTreeMap<String, ContainerRecord>,
}

/// Whether the prerequisites of the first container are met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Preparation {
    /// Something is missing, as described by the message.
    Waiting(String),
    /// Everything is ready.
    Ready,
}

/// The runtime state of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerRecord {
    pub(crate) phase: Phase,
    /// How the previous run ended.
    pub(crate) last: Option<Termination>,
    pub(crate) restarts: i32,
    /// Its startup probe succeeded, or it has none.
    pub(crate) started: bool,
    pub(crate) ready: bool,
    /// The container ID of the run.
    pub(crate) id: Option<String>,
    /// It will not be started again.
    pub(crate) finished: bool,
}

/// A container's lifecycle state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Waiting { reason: &'static str, message: String },
    Running { since: Timestamp },
    Termination(Termination),
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Termination {
    /// The exit code, or 128 plus the number of the signal that killed it.
    pub(crate) code: i32,
    pub(crate) signal: Option<i32>,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
    pub(crate) started: Timestamp,
    pub(crate) finished: Timestamp,
    pub(crate) id: String,
}

impl Termination {
    pub(crate) fn succeeded(&self) -> bool {
        self.code == 0
    }
}

impl State {
    /// The initial state of a pod. Containers that ran under a previous node count as restarted.
    pub(crate) fn new(pod: &Pod, now: Timestamp) -> Self {
        let status = pod.status.as_ref();
        let previous = |name: &str| {
            let statuses = status.into_iter().flat_map(|status| {
                status
                    .container_statuses
                    .iter()
                    .flatten()
                    .chain(status.init_container_statuses.iter().flatten())
            });
            statuses.into_iter().find(|status| status.name == name)
        };
        let spec = pod.spec.clone().unwrap_or_default();
        let init = spec.init_containers.unwrap_or_default();
        let main_reason = if init.is_empty() { "ContainerCreating" } else { "PodInitializing" };
        let init = init.into_iter().map(|container| (container, "ContainerCreating"));
        let main = spec.containers.into_iter().map(|container| (container, main_reason));
        let record = |(container, reason): (Container, _)| {
            let record = ContainerRecord::new(reason, previous(&container.name));
            (container.name, record)
        };
        let containers = init.chain(main).map(record).collect();
        let start = status.and_then(|status| status.start_time.as_ref()).map_or(now, |time| time.0);
        Self { start, addresses: Vec::new(), preparation: Preparation::Waiting(String::new()), containers }
    }
}

impl ContainerRecord {
    fn new(reason: &'static str, previous: Option<&ContainerStatus>) -> Self {
        let ran = previous.filter(|status| status.container_id.is_some());
        Self {
            phase: Phase::Waiting { reason, message: String::new() },
            last: None,
            restarts: ran.map_or(0, |status| status.restart_count.saturating_add(1)),
            started: false,
            ready: false,
            id: None,
            finished: false,
        }
    }
}
