//! How far a load has got, for a progress display on another thread.

use std::cell::RefCell;
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// What a load is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoadStage {
    /// Listing directories.
    #[default]
    Listing,
    /// Reading and parsing files.
    Reading {
        /// How many files have been read.
        done: usize,
        /// How many were found.
        total: usize,
    },
    /// Waiting for the end of standard input.
    AwaitingInput,
    /// Everything has been read.
    Finished,
}

thread_local! {
    /// Where this thread's loads report their stage. A thread-local saves passing it through every caller of a load. It
    /// also keeps the reloads of a watcher, which run on another thread, out of the display.
    static OBSERVED: RefCell<Weak<Mutex<LoadStage>>> = const { RefCell::new(Weak::new()) };
}

/// The stage of the loads on one thread. Any thread can read it.
#[derive(Clone, Debug)]
pub struct LoadProgress(Arc<Mutex<LoadStage>>);

impl LoadProgress {
    /// Follows the loads of the calling thread, until the result is dropped or this is called again.
    pub fn of_this_thread() -> Self {
        let stage = Arc::default();
        OBSERVED.set(Arc::downgrade(&stage));
        Self(stage)
    }

    /// The current stage.
    pub fn stage(&self) -> LoadStage {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Publishes the stage of this thread's load, if a `LoadProgress` is following it.
pub(crate) fn report(stage: LoadStage) {
    if let Some(observed) = OBSERVED.with_borrow(Weak::upgrade) {
        *observed.lock().unwrap_or_else(PoisonError::into_inner) = stage;
    }
}
