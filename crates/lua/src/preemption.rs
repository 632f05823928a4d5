//! Runs a script on a native stack of its own, so that it can be interrupted at any instruction. Otherwise a slow
//! script would stall all other requests on its thread.
//!
//! A Lua coroutine is not enough for this: it cannot yield from the debug hook that checks the limits, nor from inside
//! a library function. "Coroutine" in this file means a native one, from `corosensei`.

use std::cell::Cell;

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use mlua::{Function, Lua};

use crate::limits::STACK_SIZE_BYTES;

/// The registry key of the function that switches back to the caller's stack.
const INTERRUPT: &str = "portcullis.interrupt";

type Job = Box<dyn FnOnce(&Lua)>;

/// Runs one job at a time, in time slices.
pub(crate) struct Executor {
    /// Runs `run_jobs`. It yields `Some(Command::Continue)` when the job is interrupted, and `None` when it has no job.
    coroutine: Coroutine<Command, Option<Command>, mlua::Result<()>>,
    /// What the next time slice does. `None` without a job.
    next: Option<Command>,
}

enum Command {
    /// Starts a job.
    Start(Job),
    /// Resumes the interrupted job.
    Continue,
    /// Makes the interrupted job fail, or ends the coroutine if there is none.
    Stop,
}

impl Executor {
    pub(crate) fn new(lua: Lua) -> mlua::Result<Executor> {
        let stack = DefaultStack::new(STACK_SIZE_BYTES);
        let stack = stack.map_err(|error| mlua::Error::MemoryError(error.to_string()))?;
        let mut coroutine = Coroutine::with_stack(stack, move |yielder, _| run_jobs(&lua, yielder));

        // Runs the setup, up to the wait for the first job.
        if let CoroutineResult::Return(result) = coroutine.resume(Command::Continue) {
            result?;
        }
        Ok(Executor { coroutine, next: None })
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.next.is_some()
    }

    /// Sets the job of an executor that is not busy.
    pub(crate) fn submit(&mut self, job: Job) {
        self.next.get_or_insert(Command::Start(job));
    }

    /// Runs the job until it ends or calls [`interrupt`].
    pub(crate) fn run_slice(&mut self) {
        if let Some(command) = self.next.take() {
            self.next = self.coroutine.resume(command).as_yield().flatten();
        }
    }
}

/// Runs the coroutine to its end. Dropping it while suspended would have to unwind its stack, which is impossible with
/// `panic = "abort"`.
impl Drop for Executor {
    fn drop(&mut self) {
        while !self.coroutine.done() {
            self.coroutine.resume(Command::Stop);
        }
    }
}

/// Ends the running job's time slice, and returns in its next one. Fails if the executor is dropped instead.
/// Outside a job it does nothing.
pub(crate) fn interrupt(lua: &Lua) -> mlua::Result<()> {
    match lua.named_registry_value::<Option<Function>>(INTERRUPT)? {
        Some(interrupt) => interrupt.call(()),
        None => Ok(()),
    }
}

/// The body of the executor's coroutine: runs jobs until it is told to stop.
fn run_jobs(lua: &Lua, yielder: &Yielder<Command, Option<Command>>) -> mlua::Result<()> {
    // The cell is empty while the coroutine is suspended, because the yielder must not be used from another stack.
    let yielder = Cell::new(Some(yielder));
    let suspend = |next| {
        let taken = yielder.take()?;
        let command = taken.suspend(next);
        yielder.set(Some(taken));
        Some(command)
    };
    // The debug hook must be `'static`, so it cannot capture the borrowed `yielder`. A scoped Lua function can. That
    // function is stored in Lua's registry, where the hook finds it by calling `interrupt`.
    lua.scope(|scope| {
        let interrupt = scope.create_function(|_, ()| match suspend(Some(Command::Continue)) {
            Some(Command::Stop) => Err(mlua::Error::runtime("the script was unloaded")),
            _ => Ok(()),
        })?;
        lua.set_named_registry_value(INTERRUPT, interrupt)?;
        while let Some(Command::Start(job)) = suspend(None) {
            job(lua);
        }
        Ok(())
    })
}
