//! Tasks that can be cancelled together. In mesh mode, this ends everything that runs for a client pod when the pod is
//! removed.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::task::{AbortHandle, JoinHandle};

/// Below this many handles, spawning a task never triggers a search for finished tasks.
const MIN_HANDLES: usize = 16;

/// Spawns tasks on this thread. The default does not track them, so they run until they finish.
#[derive(Clone, Default)]
pub(crate) struct Tasks(Option<Rc<TaskGroup>>);

#[derive(Default)]
struct TaskGroup {
    handles: RefCell<Vec<AbortHandle>>,
    /// The number of handles left after the last *sweep*, which removes the handles of finished tasks. The next sweep is
    /// due at twice as many handles, so that sweeping costs a constant amount per task.
    handles_after_sweep: Cell<usize>,
    is_cancelled: Cell<bool>,
}

impl Tasks {
    /// A group that [`Tasks::cancel`] ends.
    pub(crate) fn cancellable() -> Tasks {
        Tasks(Some(Rc::default()))
    }

    /// Spawns a task, which a cancellable group tracks.
    #[inline(always)] // otherwise a large future would be copied once more, into this function
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
        let handle = tokio::task::spawn_local(task);
        if let Some(group) = &self.0 {
            group.add(handle.abort_handle());
        }
        handle
    }

    /// Cancels all tasks, including those that are spawned later.
    pub(crate) fn cancel(&self) {
        if let Some(group) = &self.0 {
            group.is_cancelled.set(true);
            group.handles.take().iter().for_each(AbortHandle::abort);
        }
    }

    /// Drops the handles of finished tasks. A handle keeps its task's memory allocated.
    pub(crate) fn sweep(&self) {
        if let Some(group) = &self.0 {
            group.sweep();
        }
    }
}

impl TaskGroup {
    #[inline(never)]
    fn add(&self, handle: AbortHandle) {
        if self.is_cancelled.get() {
            return handle.abort();
        }
        if self.handles.borrow().len() >= MIN_HANDLES.max(2 * self.handles_after_sweep.get()) {
            self.sweep();
        }
        self.handles.borrow_mut().push(handle);
    }

    fn sweep(&self) {
        let mut handles = self.handles.borrow_mut();
        handles.retain(|handle| !handle.is_finished());
        self.handles_after_sweep.set(handles.len());
        handles.shrink_to(MIN_HANDLES.max(2 * self.handles_after_sweep.get()));
    }
}
