//! A pod's lifecycle on the node.

mod containers;
mod deletion;
mod namespaces;

use std::{fs, path::PathBuf, pin::pin, sync::Arc, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, PodSpec, PodStatus};
use tokio::sync::watch;

pub(crate) use super::state::Preparation;
use super::{
    Node,
    limits::{GRACE_SECONDS, RETRY},
    logs::ContainerKey,
    sandbox::Sandbox,
    sources::{self, Inputs},
    state::{ContainerRecord, State},
    status, volumes,
};

/// A pod that the node runs.
pub(crate) struct PodRun {
    pub(crate) node: Arc<Node>,
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) spec: PodSpec,
    /// The latest Pod object. The channel closes when the pod is deleted.
    pub(crate) pod: watch::Receiver<Arc<Pod>>,
    /// Its Secrets, ConfigMaps and tokens.
    pub(crate) inputs: watch::Receiver<Inputs>,
    /// What its status is computed from.
    pub(crate) state: watch::Sender<State>,
    /// The status that was written last.
    pub(crate) written: watch::Sender<Option<PodStatus>>,
    /// Set to the grace period when the pod must stop.
    pub(crate) stop: watch::Receiver<Option<Duration>>,
    /// The directory of its volumes and overlays.
    pub(crate) folder: PathBuf,
}

impl PodRun {
    /// Records whether the volumes and namespaces are ready.
    pub(crate) fn set_preparation(&self, preparation: Preparation) {
        self.state.send_if_modified(|state| {
            let is_changed = state.preparation != preparation;
            state.preparation = preparation;
            is_changed
        });
    }

    /// Updates a container's state.
    pub(crate) fn update_container(&self, container: &str, change: impl FnOnce(&mut ContainerRecord)) {
        self.state.send_modify(|state| {
            if let Some(record) = state.containers.get_mut(container) {
                change(record);
            }
        });
    }

    /// Identifies one of its containers.
    pub(crate) fn container_key(&self, container: &str) -> ContainerKey {
        ContainerKey {
            namespace: self.namespace.clone(),
            pod: self.name.clone(),
            container: container.to_owned(),
        }
    }

    /// The grace period for stopping a container for a reason other than the pod's deletion.
    pub(crate) fn grace(&self) -> Duration {
        let seconds = self.spec.termination_grace_period_seconds.unwrap_or(GRACE_SECONDS);
        Duration::from_secs(u64::try_from(seconds).unwrap_or_default())
    }
}

/// Waits for the stop signal and returns its grace period, or zero if the sender is dropped.
pub(crate) async fn stopping(stop: &watch::Receiver<Option<Duration>>) -> Duration {
    stop.clone().wait_for(Option::is_some).await.map_or(None, |grace| *grace).unwrap_or_default()
}

/// Why a pod stopped running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// Its deletion was requested, and the node must now remove the object.
    DeletionRequested,
    /// The object no longer exists.
    Gone,
}

/// Runs a pod from binding to deletion.
pub(crate) async fn run(node: Arc<Node>, pod: watch::Receiver<Arc<Pod>>) {
    let initial = pod.borrow().clone();
    let (inputs_sender, inputs) = watch::channel(Inputs::default());
    let (stop_sender, stop) = watch::channel(None);
    let uid = initial.metadata.uid.clone().unwrap_or_default();
    let run = PodRun {
        namespace: initial.metadata.namespace.clone().unwrap_or_default(),
        name: initial.metadata.name.clone().unwrap_or_default(),
        spec: initial.spec.clone().unwrap_or_default(),
        folder: node.pods_folder().join(&uid),
        state: watch::Sender::new(State::new(&initial, Timestamp::now())),
        written: watch::Sender::new(None),
        uid,
        node,
        pod,
        inputs,
        stop,
    };
    if is_finished(&initial) {
        // It finished under a previous node and only awaits deletion.
        deletion::run_until_deleted(run.pod.clone(), &stop_sender, std::future::ready(())).await;
        return deletion::remove(&run).await;
    }
    if run_with_background_tasks(&run, &initial, &inputs_sender, &stop_sender).await == End::DeletionRequested
    {
        deletion::remove(&run).await;
    }
    run.node.logs.forget(&run.namespace, &run.name);
    if let Err(error) = fs::remove_dir_all(&run.folder) {
        tracing::debug!(pod = %run.name, %error, "cannot remove the pod's directory");
    }
    tracing::info!(namespace = %run.namespace, pod = %run.name, "pod ended");
}

/// Runs a pod's containers and background tasks until the pod stops.
async fn run_with_background_tasks(
    run: &PodRun,
    initial: &Pod,
    inputs: &watch::Sender<Inputs>,
    stop: &watch::Sender<Option<Duration>>,
) -> End {
    let client = &run.node.client;
    let background = async {
        futures::join!(
            sources::watch(client.clone(), &run.namespace, sources::referenced(&run.spec), inputs.clone()),
            sources::request_tokens(client.clone(), initial, sources::token_specs(&run.spec), inputs.clone()),
            volumes::keep_updated(run),
            status::keep_updated(run),
        )
    };
    let lifecycle = deletion::run_until_deleted(run.pod.clone(), stop, run_containers(run));
    let (lifecycle, background) = (pin!(lifecycle), pin!(background));
    match futures::future::select(lifecycle, background).await {
        futures::future::Either::Left((end, _)) => end,
        futures::future::Either::Right(_) => End::Gone,
    }
}

fn is_finished(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}

/// Runs a pod's containers until they finish or are stopped.
async fn run_containers(run: &PodRun) {
    let Some(sandbox) = sandbox(run).await else { return };
    run.state.send_modify(|state| state.addresses = sandbox.addresses(&run.node.network));
    let mut state = run.state.subscribe();
    let prepared = async { state.wait_for(|state| state.preparation == Preparation::Ready).await.is_ok() };
    let prepared = tokio::select! {
        prepared = prepared => prepared,
        _ = stopping(&run.stop) => false,
    };
    if prepared {
        match namespaces::configure(run, &sandbox).await {
            Ok(()) => containers::run(run, &sandbox).await,
            Err(error) => run.set_preparation(Preparation::Waiting(error.to_string())),
        }
    }
    sandbox.end().await;
}

/// `None` if the pod is stopped before its namespaces exist.
async fn sandbox(run: &PodRun) -> Option<Sandbox> {
    loop {
        let started = tokio::select! {
            started = Sandbox::start(&run.name, &run.spec, &run.node.network, run.node.cgroup.pod(&run.uid)) => started,
            _ = stopping(&run.stop) => return None,
        };
        match started {
            Ok(sandbox) => return Some(sandbox),
            Err(error) => {
                tracing::warn!(pod = %run.name, %error, "cannot create the pod's namespaces; retrying");
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}
