//! Compiles several programs on idle cores.

use std::{
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread::{self, JoinHandle},
    time::Duration,
};

use crate::Program;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs [`Program::compile_in_background`] for each program, until it is dropped. One at a time, because concurrent
/// builds would each compile the packages that they share.
pub struct BackgroundBuilds {
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl BackgroundBuilds {
    /// Starts with the first program.
    #[must_use]
    pub fn start(programs: Vec<Program>) -> Self {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            for mut build in programs.iter().filter_map(Program::compile_in_background) {
                while !build.has_ended() {
                    if stopped.recv_timeout(POLL_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                        return;
                    }
                }
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for BackgroundBuilds {
    fn drop(&mut self) {
        let _ = self.stop.send(()); // all builds may have ended
        self.thread.take().map(JoinHandle::join);
    }
}
