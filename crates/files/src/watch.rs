//! Reloads files when they change.
//!
//! [`notifier`] subscribes to file system events, [`events`] classifies them, and [`index`] maps them to our paths.
//! [`reloader`] debounces them and reads the files. [`deferral`] delays a change that could remove authentication or
//! another protection, in case its file is only half-written. [`unreadable`] decides which changes wait while a path
//! cannot be read. For tests, [`manual`] runs all this on a [`clock`] that the test advances.

mod clock;
mod deferral;
mod events;
mod index;
mod manual;
mod notifier;
mod reloader;
mod unreadable;

pub use manual::ManualWatcher;

use crate::load::{LoadResult, Loader};
use clock::Clock;
use notifier::Notifier;
use portcullis_api::Diagnostic;
use portcullis_store::Change;
use reloader::{Message, Reloader};
use std::path::PathBuf;
use tokio::sync::mpsc;

/// The capacity of the update queue. When it is full, reloading pauses.
const UPDATE_QUEUE_CAPACITY: usize = 16;

/// The changes from one reload, and the current diagnostics.
#[derive(Clone, Debug)]
pub struct Update {
    /// The changes to apply to the store, in order.
    pub changes: Vec<Change>,
    /// All current diagnostics, not only the new ones.
    pub diagnostics: Vec<Diagnostic>,
}

/// Watches files on a dedicated thread until it is dropped.
#[derive(Debug)]
pub struct Watcher {
    updates: mpsc::Receiver<Update>,
    stop: std::sync::mpsc::Sender<Message>,
}

/// Loads paths like [`load`](crate::load()), and watches them from then on. A read or watch that fails is retried.
///
/// Paths that cannot be watched are polled every two seconds instead, with a diagnostic. On systems other than Linux,
/// all paths are polled.
///
/// # Errors
///
/// If no thread can be started.
pub fn watch(paths: &[PathBuf]) -> std::io::Result<(LoadResult, Watcher)> {
    Loader::default().watch(paths)
}

impl Loader {
    /// See [`watch`].
    ///
    /// # Errors
    /// If no thread can be started.
    #[doc(hidden)]
    pub fn watch(&self, paths: &[PathBuf]) -> std::io::Result<(LoadResult, Watcher)> {
        let (stop, messages) = std::sync::mpsc::channel();
        let (updates, receiver) = mpsc::channel(UPDATE_QUEUE_CAPACITY);
        let (loaded, reloader) =
            Reloader::start(self, paths, Notifier::new(Some(stop.clone())), Clock::System);
        std::thread::Builder::new().name("files".into()).spawn(move || reloader.run(&messages, &updates))?;
        Ok((loaded, Watcher { updates: receiver, stop }))
    }
}

impl Watcher {
    /// The next update, or `None` once the watcher has stopped. Cancellation safe.
    pub async fn next(&mut self) -> Option<Update> {
        self.updates.recv().await
    }

    /// The next update, for threads without a runtime.
    pub fn blocking_next(&mut self) -> Option<Update> {
        self.updates.blocking_recv()
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        // The thread may have exited already.
        let _ = self.stop.send(Message::Stop);
        self.updates.close();
    }
}
