//! Starts, restarts and stops an Envoy process.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::admin::Admin;
use super::error::HostError;
use super::options::{Options, Paths};
use super::{ShutdownTimeouts, State, logs, resource_limits};
use crate::limits;

pub(crate) struct Supervisor {
    program: PathBuf,
    options: Options,
    paths: Paths,
    /// Deleted when the supervisor is dropped.
    _folder: TempDir,
    state: watch::Sender<State>,
}

/// A process and the task that forwards its log.
struct Process {
    child: Child,
    /// Yields the last errors that Envoy logged, once its standard error closes.
    log: JoinHandle<Vec<String>>,
}

/// Why the supervisor stopped waiting for a process.
enum WaitOutcome {
    /// With the exit status and the last logged errors.
    Exited(String),
    /// `None` if the `Envoy` handle was dropped: the process is then killed without a drain.
    ShutdownRequested(Option<ShutdownTimeouts>),
}

impl Supervisor {
    /// Writes the bootstrap into a private directory.
    pub(crate) fn new(
        program: &Path,
        options: Options,
        state: watch::Sender<State>,
    ) -> Result<Supervisor, HostError> {
        let file_error = |path: &Path| {
            let path = path.to_owned();
            move |cause| HostError::File { path, cause }
        };
        let mut folder = tempfile::Builder::new();
        let folder = folder.prefix("portcullis-envoy-").permissions(Permissions::from_mode(0o700)).tempdir();
        let folder = folder.map_err(file_error(&std::env::temp_dir()))?;
        let paths = Paths::new(folder.path());
        let text = format!("{:#}\n", options.final_bootstrap(&paths, resource_limits::for_child()));
        fs::write(paths.bootstrap(), text).map_err(file_error(&paths.bootstrap()))?;
        Ok(Supervisor { program: program.to_owned(), options, paths, _folder: folder, state })
    }

    pub(crate) fn admin(&self) -> Admin {
        Admin::new(self.paths.admin())
    }

    /// Runs until a drain is requested or the `Envoy` handle is dropped.
    pub(crate) async fn run(self, mut drain: oneshot::Receiver<ShutdownTimeouts>) {
        let mut backoff = backoff();
        loop {
            self.state.send_replace(State::Starting);
            let started = Instant::now();
            let reason = match self.spawn() {
                Err(error) => error.to_string(),
                Ok(mut process) => match self.watch(&mut process, &mut drain).await {
                    WaitOutcome::ShutdownRequested(timeouts) => return self.stop(process, timeouts).await,
                    WaitOutcome::Exited(reason) => reason,
                },
            };
            if started.elapsed() >= limits::BACKOFF_RESET_AFTER {
                backoff = self::backoff();
            }
            let pause = backoff.next().unwrap_or(limits::RESTART_BACKOFF.1);
            tracing::error!(reason, ?pause, "Envoy exited unexpectedly; restarting it after a backoff");
            self.state.send_replace(State::Died { reason });
            tokio::select! {
                _ = &mut drain => break,
                () = sleep(pause) => {}
            }
        }
        self.state.send_replace(State::Ended);
    }

    fn spawn(&self) -> Result<Process, HostError> {
        let arguments = self.options.arguments(&self.paths);
        let mut parts = self.options.launcher.iter().map(AsRef::as_ref).chain([self.program.as_os_str()]);
        let first: &OsStr = parts.next().unwrap_or(self.program.as_os_str());
        let mut command = Command::new(first);
        command.args(parts).args(arguments);
        // Access logs may go to our standard output. Envoy's own log goes to standard error.
        command.stdin(Stdio::null()).stdout(Stdio::inherit()).stderr(Stdio::piped()).kill_on_drop(true);
        let run_error = |cause| HostError::Run { program: PathBuf::from(first), cause };
        let mut child = command.spawn().map_err(run_error)?;
        let stderr = child.stderr.take();
        let log = tokio::spawn(async move {
            match stderr {
                Some(stderr) => logs::forward(stderr).await,
                None => Vec::new(),
            }
        });
        Ok(Process { child, log })
    }

    /// Reports when the process is ready, and waits until it exits or a shutdown is requested.
    async fn watch(
        &self,
        process: &mut Process,
        drain: &mut oneshot::Receiver<ShutdownTimeouts>,
    ) -> WaitOutcome {
        let admin = self.admin();
        let ready = async {
            while !admin.is_ready().await {
                sleep(limits::POLL_INTERVAL).await;
            }
            self.state.send_replace(State::Ready);
            std::future::pending::<()>().await;
        };
        let status = tokio::select! {
            status = process.child.wait() => status,
            timeouts = drain => return WaitOutcome::ShutdownRequested(timeouts.ok()),
            // Never taken: `ready` is polled only to report readiness, and does not complete.
            () = ready => return WaitOutcome::ShutdownRequested(None),
        };
        let exit_status =
            status.map_or_else(|error| error.to_string(), |status: ExitStatus| status.to_string());
        let last_errors = timeout(limits::TERMINATION_TIMEOUT, &mut process.log).await;
        let parts = last_errors.ok().and_then(Result::ok).unwrap_or_default();
        WaitOutcome::Exited([exit_status].into_iter().chain(parts).collect::<Vec<_>>().join("; "))
    }

    /// Drains and stops the process. Without timeouts, it is killed immediately.
    async fn stop(&self, mut process: Process, timeouts: Option<ShutdownTimeouts>) {
        if let Some(timeouts) = timeouts {
            self.state.send_replace(State::Draining);
            let admin = self.admin();
            tokio::select! {
                () = admin.drain(timeouts) => terminate(&mut process.child).await,
                _ = process.child.wait() => {}
            }
        }
        if let Err(error) = process.child.kill().await {
            tracing::warn!(%error, "cannot kill Envoy");
        }
        self.state.send_replace(State::Ended);
    }
}

/// Sends SIGTERM and waits a limited time for the process to exit.
async fn terminate(child: &mut Child) {
    let pid = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    if let Some(pid) = pid {
        let _ = kill_process(pid, Signal::TERM);
        let _ = timeout(limits::TERMINATION_TIMEOUT, child.wait()).await;
    }
}

fn backoff() -> ExponentialBackoff {
    let (first, longest): (Duration, Duration) = limits::RESTART_BACKOFF;
    ExponentialBuilder::default().with_min_delay(first).with_max_delay(longest).without_max_times().build()
}
