//! One call of a script's `envoy_on_request` or `envoy_on_response`, which may pause to wait for the body.
//!
//! [`Call`] is the proxy's handle. The execution itself is a `Task`, which the interpreter runs in time slices.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;

use mlua::{Function, Lua, RegistryKey, Thread, Value};

use crate::error::printable;
use crate::host::CallState;
use crate::{Body, Interpreter, Phase, Reply, ScriptError, Stream};

/// A call of one of a script's functions.
pub struct Call {
    interpreter: Rc<Interpreter>,
    task: Rc<RefCell<Task>>,
    /// The phase whose function is called. `None` once the call has started.
    pending_phase: Option<Phase>,
}

/// Why a call has returned.
#[derive(Debug, PartialEq, Eq)]
pub enum Progress {
    /// The function has ended.
    Finished,
    /// The function waits for [`Call::set_body`].
    NeedsBody,
    /// The function has called `respond()`, which ends it.
    Responded(Reply),
}

/// The execution of a call, or of the script's top level (the code outside its functions).
///
/// If a [`Call`] is dropped while its task is interrupted between two time slices, the task still runs to its end.
/// Stopping it midway could leave the script's globals half changed for later calls.
pub(crate) struct Task {
    /// The task's Lua coroutine. It is kept in Lua's registry rather than as a `Thread`, because mlua panics if Rust holds
    /// more than a few thousand Lua values, and that many calls may be waiting for their bodies.
    coroutine: RegistryKey,
    state: CallState,
    /// Set when the task has ended, or waits for the body.
    pub(crate) outcome: Option<Result<Progress, ScriptError>>,
}

/// What the tasks of an interpreter share.
pub(crate) struct SharedState {
    /// The state of the task that is running, for the hook and the host functions.
    pub(crate) running: Rc<RefCell<CallState>>,
    /// The first limit that a task exceeded.
    pub(crate) exceeded_limit: OnceCell<ScriptError>,
}

impl Call {
    pub(crate) fn new(interpreter: Rc<Interpreter>, task: Rc<RefCell<Task>>, phase: Phase) -> Call {
        Call { interpreter, task, pending_phase: Some(phase) }
    }

    /// Runs the script until it ends or waits.
    ///
    /// # Errors
    /// When the script fails. Its changes must then be discarded.
    pub fn resume(&mut self) -> Result<Progress, ScriptError> {
        loop {
            self.submit();
            self.interpreter.run_slice()?;
            if let Some(outcome) = self.take_outcome() {
                return outcome;
            }
        }
    }

    /// Makes this call what [`Interpreter::run_slice`] runs. Returns false and does nothing if the interpreter is busy,
    /// or the call has an outcome to take.
    pub fn submit(&mut self) -> bool {
        if self.interpreter.is_busy() || self.task.borrow().outcome.is_some() {
            return false;
        }

        let entry_point = self.pending_phase.take().and_then(|phase| self.interpreter.entry_point(phase));
        self.interpreter.submit(Rc::clone(&self.task), entry_point.cloned());
        true
    }

    /// Takes what [`resume`](Call::resume) would return. `None` until a submitted call has ended or waits for the body.
    pub fn take_outcome(&mut self) -> Option<Result<Progress, ScriptError>> {
        self.task.borrow_mut().outcome.take()
    }

    /// Provides the body after [`Progress::NeedsBody`].
    pub fn set_body(&mut self, body: Body) {
        if let Some((_, stream)) = &mut self.task.borrow_mut().state.message {
            stream.body = Some(body);
        }
    }

    /// Takes the message, as the script has changed it.
    pub fn take_stream(&mut self) -> Option<Stream> {
        self.task.borrow_mut().state.message.take().map(|(_, stream)| stream)
    }

    pub(crate) fn has_read_message(&self) -> bool {
        self.task.borrow().state.has_read_message
    }
}

impl Task {
    /// Creates a task that has not started. `run` is the Lua function that runs a part of the script and catches its
    /// errors. It is defined at the end of `lua/stream_handle.lua`.
    pub(crate) fn new(lua: &Lua, run: &Function, state: CallState) -> mlua::Result<Rc<RefCell<Task>>> {
        let coroutine = lua.create_registry_value(lua.create_thread(run.clone())?)?;
        Ok(Rc::new(RefCell::new(Task { coroutine, state, outcome: None })))
    }
}

impl SharedState {
    /// Runs a task until it ends or waits for the body. `function` is what a new task starts with.
    ///
    /// While the task runs, its state is swapped into `running`, where the hook and the host functions find it. The task
    /// itself then need not stay borrowed, so its `Call` can still use it between two time slices.
    pub(crate) fn resume(
        &self,
        lua: &Lua,
        task: &RefCell<Task>,
        function: Option<Function>,
    ) -> Result<Progress, ScriptError> {
        if let Some(error) = self.exceeded_limit.get() {
            return Err(error.clone());
        }

        let coroutine: Thread = lua.registry_value(&task.borrow().coroutine)?;

        // A call for a request or response is passed Envoy's stream handle. The top level has no message, and gets none.
        let has_handle = {
            let running = &mut *self.running.borrow_mut();
            std::mem::swap(running, &mut task.borrow_mut().state);
            running.budget = running.budget.start();
            running.message.is_some()
        };

        let outcome = coroutine.resume::<(Value, Value)>((function, has_handle));

        let state = &mut task.borrow_mut().state;
        std::mem::swap(state, &mut self.running.borrow_mut());
        state.budget = state.budget.pause();

        let (failure, kind) = outcome?;
        if !failure.is_nil() {
            return Err(script_error(failure, &kind));
        }
        Ok(match state.reply.take() {
            Some(reply) => Progress::Responded(reply),
            None if coroutine.is_resumable() => Progress::NeedsBody,
            None => Progress::Finished,
        })
    }

    /// Records an error if it is the first exceeded limit, which makes all later tasks fail. Returns the error.
    pub(crate) fn note_failure(&self, error: ScriptError) -> ScriptError {
        if error.is_limit() {
            self.exceeded_limit.get_or_init(|| error.clone());
        }
        error
    }
}

/// Converts the two results of the Lua function `run` for a task that failed: the error's value, and its kind.
fn script_error(failure: Value, kind: &Value) -> ScriptError {
    let message = match failure {
        Value::Error(error) => return (*error).into(),
        Value::String(message) => printable(&message.as_bytes()),
        _ => "the script raised an error that is not a string".to_owned(),
    };
    match kind {
        Value::String(kind) if *kind == "unavailable" => ScriptError::Unavailable(message),
        Value::String(kind) if *kind == "envoy_only" => ScriptError::EnvoyOnly(message),
        // This is Lua's own message for a failed allocation.
        _ if message == "not enough memory" => ScriptError::Memory,
        _ => ScriptError::Runtime(message),
    }
}
