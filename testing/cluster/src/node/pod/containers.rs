//! Runs a pod's containers in order: init containers sequentially, then the others concurrently. Sidecars start in
//! their position among the init containers and stop last.

use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Container;
use tokio::sync::watch;

use super::{PodRun, stopping};
use crate::node::{
    container::{self, Restart},
    sandbox::Sandbox,
    status::{is_passed, is_sidecar},
};

/// Runs the containers until they finish or are stopped.
pub(super) async fn run(run: &PodRun, sandbox: &Sandbox) {
    let init = run.spec.init_containers.as_deref().unwrap_or_default();
    let init_index = watch::Sender::new(0);
    let stop_sidecars = watch::Sender::new(None);
    let sidecars = init.iter().enumerate().filter(|(_, container)| is_sidecar(container));
    let sidecars = join_all(sidecars.map(|(index, container)| {
        let (init_index, stop) = (init_index.subscribe(), stop_sidecars.subscribe());
        sidecar(run, sandbox, container, index, init_index, stop)
    }));
    let others = async {
        if run_init_containers(run, sandbox, init, &init_index).await {
            let policy = Restart::of_pod(&run.spec);
            let main = run.spec.containers.iter();
            join_all(main.map(|container| container::run(run, sandbox, container, policy, &run.stop))).await;
        }
        let grace = run.stop.borrow().unwrap_or_else(|| run.grace());
        stop_sidecars.send_replace(Some(grace));
    };
    futures::join!(others, sidecars);
}

/// Runs a sidecar once the init containers before it are done.
async fn sidecar(
    run: &PodRun,
    sandbox: &Sandbox,
    container: &Container,
    index: usize,
    mut init_index: watch::Receiver<usize>,
    stop: watch::Receiver<Option<Duration>>,
) {
    let started = tokio::select! {
        init_index = init_index.wait_for(|init_index| *init_index >= index) => init_index.is_ok(),
        _ = stopping(&stop) => false,
    };
    if started {
        container::run(run, sandbox, container, Restart::Always, &stop).await;
    }
}

/// Runs the init containers. Returns false if one failed permanently or the pod must stop.
async fn run_init_containers(
    run: &PodRun,
    sandbox: &Sandbox,
    init: &[Container],
    init_index: &watch::Sender<usize>,
) -> bool {
    for (index, container) in init.iter().enumerate() {
        init_index.send_replace(index);
        if !is_sidecar(container) {
            container::run(run, sandbox, container, Restart::of_init(&run.spec), &run.stop).await;
        }
        let mut state = run.state.subscribe();
        let passed = state.wait_for(|state| {
            state
                .containers
                .get(&container.name)
                .is_some_and(|record| is_passed(container, record) || record.finished)
        });
        tokio::select! {
            _ = passed => {}
            _ = stopping(&run.stop) => return false,
        }
        let state = run.state.borrow();
        if !state.containers.get(&container.name).is_some_and(|record| is_passed(container, record)) {
            return false;
        }
    }
    init_index.send_replace(init.len());
    run.stop.borrow().is_none()
}
