//! Starts the agent's main loop on a thread of its own, and stops it from async code.
//!
//! The main loop does all slow work, such as enrolling a pod, which sets up the redirection of the pod's connections to
//! the proxy. The proxy also asks the agent for sockets in a pod's network namespace. A second thread, one for each
//! connection of a proxy, creates those sockets, so that such a request never waits for an enrolment. Neither thread
//! belongs to the async runtime, since both change their network namespace.

mod acceptor;
mod handover;
mod main_loop;
mod pods;
mod retry;
mod session;
mod signals;

use std::io;
use std::pin::pin;
use std::sync::Arc;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::oneshot;

use self::main_loop::MainLoop;
use self::signals::{Signals, StopOnDrop};
use crate::{AgentError, AgentOptions};

/// Runs the main loop on a new thread, and waits for it to end. When `shutdown` completes, the loop is told to drain,
/// which means to serve the proxy only until the proxy has disconnected.
pub(crate) async fn run(options: AgentOptions, shutdown: impl Future<Output = ()>) -> Result<(), AgentError> {
    raise_open_file_limit();
    let signals = Arc::new(Signals::new().map_err(AgentError::MainLoop)?);
    // Ends the main loop if this future is dropped.
    let _stop = StopOnDrop(signals.clone());

    let (result_sender, finished) = oneshot::channel();
    let thread_signals = signals.clone();
    std::thread::Builder::new()
        .name("mesh-agent".to_owned())
        .spawn(move || {
            let result = MainLoop::new(&options, thread_signals).and_then(MainLoop::run);
            result_sender.send(result)
        })
        .map_err(AgentError::MainLoop)?;

    let mut finished = pin!(finished);
    let received = tokio::select! {
        received = &mut finished => received,
        () = shutdown => {
            signals.drain();
            finished.await
        }
    };
    match received {
        Ok(result) => result,
        // The thread ended without sending a result.
        Err(closed) => Err(AgentError::MainLoop(io::Error::other(closed))),
    }
}

/// Raises the soft limit of open files to the hard limit. The agent holds up to four descriptors for each pod, and a
/// container's soft limit may be only 1,024.
fn raise_open_file_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}
