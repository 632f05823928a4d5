//! Supervises a container's process: probes, termination and exit status.

use std::{io, os::unix::process::ExitStatusExt, pin::pin, process::ExitStatus, sync::Arc, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, Probe};
use rustix::process::Signal;
use tokio::{sync::mpsc, time::sleep};

use super::Stop;
use crate::node::{
    launch::{Launch, Process},
    pod::{PodRun, stopping},
    probes::{self, ProbeEvent, Target},
    sandbox::Sandbox,
    state::Termination,
};

/// The exit code that container runtimes report for a container that could not be started.
const NOT_STARTED: i32 = 128;

/// How a run ended, with the reason if the node stopped it.
pub(crate) struct Exit {
    code: i32,
    signal: Option<i32>,
    reason: &'static str,
    message: String,
}

impl Exit {
    /// The process could not be started.
    pub(crate) fn not_started(message: String) -> Self {
        Self { code: NOT_STARTED, signal: None, reason: "StartError", message }
    }

    fn from_status(status: io::Result<ExitStatus>, message: String) -> Self {
        match status {
            Ok(status) => {
                let code = status.code().or_else(|| Some(128 + status.signal()?)).unwrap_or(NOT_STARTED);
                let reason = if code == 0 { "Completed" } else { "Error" };
                Self { code, signal: status.signal(), reason, message }
            }
            Err(error) => {
                Self { code: NOT_STARTED, signal: None, reason: "Error", message: error.to_string() }
            }
        }
    }

    /// Adds the run's times and container ID.
    pub(crate) fn at(self, started: Timestamp, finished: Timestamp, id: String) -> Termination {
        let Self { code, signal, reason, message } = self;
        Termination { code, signal, reason, message, started, finished, id }
    }
}

/// Probes a process until it exits. Terminates it if it is unhealthy or must stop.
pub(crate) async fn supervise(
    run: &PodRun,
    sandbox: &Sandbox,
    container: &Container,
    launch: &Launch<'_>,
    process: &mut Process,
    stop: &Stop,
) -> Exit {
    let target = Arc::new(Target {
        address: sandbox.address(),
        ports: container.ports.clone().unwrap_or_default(),
        process: process.pid,
        bundle: process.bundle.clone(),
        cgroup: launch.cgroup.clone(),
        environment: launch.variables().collect(),
    });
    run.node.executor.register(run.container_key(&container.name), &target);
    let (sender, mut probe_events) = mpsc::unbounded_channel();
    let probing = async {
        probes::probe(container, &target, &sender).await;
        std::future::pending::<()>().await;
    };
    tokio::pin!(probing);
    let (grace, message) = loop {
        tokio::select! {
            status = process.child.wait() => return Exit::from_status(status, String::new()),
            grace = stopping(stop) => break (grace, String::new()),
            () = &mut probing => {}
            Some(event) = probe_events.recv() => match event {
                ProbeEvent::Started => run.update_container(&container.name, |record| record.started = true),
                ProbeEvent::Ready(ready) => run.update_container(&container.name, |record| record.ready = ready),
                ProbeEvent::Unhealthy(message) => {
                    tracing::info!(pod = %run.name, container = %container.name, message, "container is unhealthy");
                    break (grace(container).unwrap_or_else(|| run.grace()), message);
                }
            },
        }
    };
    let status = terminate(process, grace, stop, pre_stop(container, &target)).await;
    Exit::from_status(status, message)
}

/// The grace period that a probe sets for a container that fails it.
fn grace(container: &Container) -> Option<Duration> {
    let probe: Option<&Probe> = container.liveness_probe.as_ref().or(container.startup_probe.as_ref());
    let seconds = probe?.termination_grace_period_seconds?;
    Some(Duration::from_secs(u64::try_from(seconds).ok()?))
}

/// Runs the preStop hook, sends SIGTERM, and sends SIGKILL when the container's or the pod's grace period expires.
///
/// Source: `Lifecycle.preStop` field documentation: the hook counts against the grace period.
async fn terminate(
    process: &mut Process,
    grace: Duration,
    stop: &Stop,
    hook: impl Future<Output = ()>,
) -> io::Result<ExitStatus> {
    let mut expired = pin!(expired(grace, stop.clone()));
    let is_expired = tokio::select! {
        status = process.child.wait() => return status,
        () = hook => false,
        () = &mut expired => true,
    };
    process.signal(Signal::TERM);
    if !is_expired {
        tokio::select! {
            status = process.child.wait() => return status,
            () = &mut expired => {}
        }
    }
    process.signal(Signal::KILL);
    process.child.wait().await
}

/// Waits until the grace period expires, or a shorter one that the pod is given meanwhile.
async fn expired(grace: Duration, mut stop: Stop) {
    let shorter = async {
        let shorter = stop.wait_for(|stop| stop.is_some_and(|shorter| shorter < grace)).await;
        sleep(shorter.map_or(Some(grace), |shorter| *shorter).unwrap_or(grace)).await;
    };
    tokio::select! {
        () = sleep(grace) => {}
        () = shorter => {}
    }
}

/// Runs the container's preStop hook.
async fn pre_stop(container: &Container, target: &Target) {
    let lifecycle = container.lifecycle.as_ref();
    let Some(hook) = lifecycle.and_then(|lifecycle| lifecycle.pre_stop.as_ref()) else { return };
    if let Some(pause) = &hook.sleep {
        return sleep(Duration::from_secs(u64::try_from(pause.seconds).unwrap_or_default())).await;
    }
    let action = Probe { exec: hook.exec.clone(), http_get: hook.http_get.clone(), ..Probe::default() };
    if let Err(message) = target.run_probe(&action).await {
        tracing::info!(container = %container.name, message, "the preStop hook failed");
    }
}
