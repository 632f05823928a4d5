//! The agent's threads. The main loop does all slow work, and each proxy connection has a thread that creates sockets,
//! so that those never wait for an enrolment. Neither is the runtime's, since both change their network namespace.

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

pub(crate) async fn run(options: AgentOptions, shutdown: impl Future<Output = ()>) -> Result<(), AgentError> {
    raise_open_file_limit();
    let signals = Arc::new(Signals::new().map_err(AgentError::MainLoop)?);
    let _stop = StopOnDrop(signals.clone());
    let (finish, finished) = oneshot::channel();
    let thread_signals = signals.clone();
    std::thread::Builder::new()
        .name("mesh-agent".to_owned())
        .spawn(move || finish.send(MainLoop::new(&options, thread_signals).and_then(MainLoop::run)))
        .map_err(AgentError::MainLoop)?;
    let mut finished = pin!(finished);
    let result = tokio::select! {
        result = &mut finished => result,
        () = shutdown => {
            signals.drain();
            finished.await
        }
    };
    result.map_err(|closed| AgentError::MainLoop(io::Error::other(closed)))?
}

/// A pod takes four descriptors, and a container's soft limit may be 1,024.
fn raise_open_file_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}
