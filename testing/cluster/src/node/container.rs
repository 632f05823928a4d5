//! A container's lifecycle: runs, restarts and back-off.

mod back_off;
mod output;
mod restart;
mod setup;
mod supervisor;

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Container;
use tokio::{sync::watch, time::sleep};

pub(crate) use restart::Restart;

use self::back_off::BackOff;
use super::{
    launch::Launch,
    pod::{PodRun, stopping},
    sandbox::Sandbox,
    state::{Phase, Termination},
};

/// Set to the grace period when the container must stop.
pub(crate) type Stop = watch::Receiver<Option<Duration>>;

/// Runs a container, restarting it according to its policy, until it finishes or is stopped.
pub(crate) async fn run(
    run: &PodRun,
    sandbox: &Sandbox,
    container: &Container,
    restart: Restart,
    stop: &Stop,
) {
    let name = &container.name;
    let mut back_off = BackOff::default();
    loop {
        let launch = tokio::select! {
            launch = setup::wait_until_launchable(run, sandbox, container) => launch,
            _ = stopping(stop) => return run.update_container(name, |record| record.finished = true),
        };
        let ended = run_once(run, sandbox, container, &launch, stop).await;
        let should_restart = stop.borrow().is_none() && restart.should_restart(&ended);
        run.update_container(name, |record| {
            record.phase = Phase::Termination(ended.clone());
            (record.ready, record.started, record.finished) = (false, false, !should_restart);
        });
        if !should_restart {
            return;
        }
        if !back_off_elapsed(run, name, &ended, back_off.next(&ended), stop).await {
            return run.update_container(name, |record| {
                record.phase = Phase::Termination(ended);
                record.finished = true;
            });
        }
        run.update_container(name, |record| {
            record.last = Some(ended);
            record.restarts = record.restarts.saturating_add(1);
        });
    }
}

/// Waits out the restart back-off. Returns false if the container was stopped meanwhile.
async fn back_off_elapsed(
    run: &PodRun,
    name: &str,
    ended: &Termination,
    wait: Duration,
    stop: &Stop,
) -> bool {
    if !wait.is_zero() {
        run.update_container(name, |record| {
            record.last = Some(ended.clone());
            record.phase = Phase::Waiting {
                reason: "CrashLoopBackOff",
                message: format!("back-off {} s restarting failed container", wait.as_secs()),
            };
        });
    }
    tokio::select! {
        () = sleep(wait) => true,
        _ = stopping(stop) => false,
    }
}

/// One run of a container.
async fn run_once(
    run: &PodRun,
    sandbox: &Sandbox,
    container: &Container,
    launch: &Launch<'_>,
    stop: &Stop,
) -> Termination {
    let name = &container.name;
    let restarts = run.state.borrow().containers.get(name).map_or(0, |record| record.restarts);
    let id = format!("process://{}/{name}/{restarts}", run.uid);
    let output = run.node.logs.open(&run.container_key(name));
    let started = Timestamp::now();
    let end = match launch.start(sandbox, &run.folder.join("layers").join(name)).await {
        Err(error) => supervisor::Exit::not_started(error.to_string()),
        Ok(mut process) => {
            run.update_container(name, |record| {
                record.phase = Phase::Running { since: started };
                record.id = Some(id.clone());
            });
            let copying = output::copy(&mut process, &output);
            let end = supervisor::supervise(run, sandbox, container, launch, &mut process, stop).await;
            output::finish(copying).await;
            end
        }
    };
    output.send_modify(super::logs::Ring::end);
    end.at(started, Timestamp::now(), id)
}
