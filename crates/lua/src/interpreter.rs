//! Loads a script into a Lua state of its own, with the sandbox and the limits, and runs its calls.
//!
//! The script's *top level*, the code outside its functions, runs once at loading. It defines the *entry points*
//! `envoy_on_request` and `envoy_on_response`, which are then called for each message.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use mlua::chunk::ChunkMode;
use mlua::{Function, HookTriggers, Lua, LuaOptions, StdLib, Table, VmState};
use portcullis_model::{LuaScript, ScriptAccess};

use crate::call::{SharedState, Task};
use crate::host::{CallState, HostFunctions};
use crate::limits::{HOOK_INTERVAL, LARGE_SCRIPT_BYTES, LARGE_SCRIPT_HOOK_INTERVAL, VALIDATION_STEP_BYTES};
use crate::preemption::Executor;
use crate::{Call, Limits, Phase, SANDBOX, ScriptError, Stream};

const LIBRARY: &str = include_str!("lua/library.lua");
const STREAM_HANDLE: &str = include_str!("lua/stream_handle.lua");

/// How many Lua values Rust may hold at once: see `enforce_limits`. Converting JSON holds the most, a table for each
/// level, and the deepest JSON has 128 levels.
const RESERVED_REFERENCES: usize = 512;

/// A Lua state with one script. It belongs to one thread, and the script's globals last as long as it does.
///
/// The script runs in time slices of about a millisecond, so that a slow script does not stall the thread's other work.
/// No call starts while another is interrupted between two slices. A script therefore sees the same order of events as
/// in Envoy, which never interrupts a call.
pub struct Interpreter {
    /// Declared first so that it is dropped first. Dropping it ends an interrupted call, which needs the other fields.
    executor: RefCell<Executor>,
    lua: Lua,
    limits: Limits,
    shared: Rc<SharedState>,
    /// The Lua function with which every task starts. It is defined at the end of `lua/stream_handle.lua`.
    run: Function,
    /// The task of the script's top level, and the script's globals. `None` once the top level has ended.
    top_level: RefCell<Option<(Rc<RefCell<Task>>, Table)>>,
    /// Set once the top level has succeeded.
    entry_points: OnceCell<EntryPoints>,
}

struct EntryPoints {
    on_request: Option<Function>,
    on_response: Option<Function>,
}

/// Why a script is loaded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Traffic,
    /// The controller tries the script out. Its log messages are discarded. There is no time limit, so to bound its time
    /// each instruction costs more steps the more memory the script uses.
    Validation,
}

impl Interpreter {
    /// Loads a script and runs its top level. It gets no access to files or the environment, whatever
    /// [`LuaScript::access`] says.
    ///
    /// # Errors
    /// When the script is invalid, or its top level fails.
    pub fn load(script: &LuaScript, limits: Limits) -> Result<Rc<Interpreter>, ScriptError> {
        Interpreter::load_for(Purpose::Traffic, script, limits)
    }

    /// Like [`load`](Interpreter::load), but leaves the interpreter [busy](Interpreter::is_busy) with the top level.
    ///
    /// # Errors
    /// When the script is invalid.
    pub fn start(script: &LuaScript, limits: Limits) -> Result<Rc<Interpreter>, ScriptError> {
        Interpreter::start_for(Purpose::Traffic, script, limits)
    }

    pub(crate) fn load_for(
        purpose: Purpose,
        script: &LuaScript,
        limits: Limits,
    ) -> Result<Rc<Interpreter>, ScriptError> {
        let interpreter = Interpreter::start_for(purpose, script, limits)?;
        while interpreter.is_busy() {
            interpreter.run_slice()?;
        }
        Ok(interpreter)
    }

    fn start_for(
        purpose: Purpose,
        script: &LuaScript,
        limits: Limits,
    ) -> Result<Rc<Interpreter>, ScriptError> {
        // The `jit` library is left out so that the JIT compiler stays off. Compiled code would bypass the hook that
        // enforces the limits.
        let libraries = StdLib::BIT | StdLib::MATH | StdLib::OS | StdLib::STRING | StdLib::TABLE;
        let lua = Lua::new_with(libraries, LuaOptions::default())?;

        // A placeholder. Each task swaps its own state in while it runs.
        let state = Rc::new(RefCell::new(CallState::new(None, Limits::DEFAULT)));

        let context = script.context.as_deref().and_then(|json| serde_json::from_str(json).ok());
        let context = context.unwrap_or_else(|| serde_json::Map::new().into());
        let log_name = (purpose == Purpose::Traffic).then(|| Arc::clone(&script.name));
        let host = HostFunctions::create(&lua, &state, log_name, context)?;
        let (globals, run) = create_sandbox(&lua, &host, &script.access)?;

        let executor = RefCell::new(Executor::new(lua.clone())?);
        enforce_limits(&lua, &state, limits, purpose)?;
        let compiled = compile(&lua, &script.source, globals.clone())?;

        let shared = Rc::new(SharedState { running: state, exceeded_limit: OnceCell::new() });
        let task = Task::new(&lua, &run, CallState::new(None, limits))?;
        let top_level = RefCell::new(Some((Rc::clone(&task), globals)));
        let interpreter =
            Interpreter { executor, lua, limits, shared, run, top_level, entry_points: OnceCell::new() };
        interpreter.submit(task, Some(compiled));
        Ok(Rc::new(interpreter))
    }

    /// Whether the top level or a call needs another time slice.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.executor.borrow().is_busy()
    }

    /// Runs the top level or the submitted call for one time slice. A call's result goes to its [`Call`], if that still
    /// exists.
    ///
    /// # Errors
    /// When the top level fails, or defines nothing to call.
    pub fn run_slice(&self) -> Result<(), ScriptError> {
        self.executor.borrow_mut().run_slice();
        if self.is_busy() {
            return Ok(());
        }

        // If it is the top level that has ended, the script's functions are now defined.
        let Some((task, globals)) = self.top_level.borrow_mut().take() else { return Ok(()) };
        if let Some(Err(error)) = task.borrow_mut().outcome.take() {
            return Err(error);
        }
        let on_request: Option<Function> = globals.raw_get(Phase::Request.entry_point())?;
        let on_response: Option<Function> = globals.raw_get(Phase::Response.entry_point())?;
        if on_request.is_none() && on_response.is_none() {
            return Err(ScriptError::NoEntryPoint);
        }
        self.entry_points.get_or_init(|| EntryPoints { on_request, on_response });
        Ok(())
    }

    /// Whether the script has the function for a phase.
    #[must_use]
    pub fn handles(&self, phase: Phase) -> bool {
        self.entry_point(phase).is_some()
    }

    /// Whether a call has exceeded a limit. That call was stopped at an arbitrary instruction, so all calls fail from
    /// then on, and the script has to be loaded again.
    #[must_use]
    pub fn has_exceeded_limit(&self) -> bool {
        self.shared.exceeded_limit.get().is_some()
    }

    /// The bytes that the interpreter has allocated, including garbage.
    #[must_use]
    pub fn used_memory(&self) -> usize {
        self.lua.used_memory()
    }

    /// Replaces the [`Limits::memory_bytes`] that the script was loaded with. `bytes` must not be zero.
    ///
    /// # Errors
    /// When Lua was built without memory limits.
    pub fn set_memory_limit(&self, bytes: usize) -> Result<(), ScriptError> {
        self.lua.set_memory_limit(bytes)?;
        Ok(())
    }

    /// Prepares a call of a function that the script [`handles`](Interpreter::handles). [`Call::resume`] runs it.
    ///
    /// # Errors
    /// When the script has no memory left.
    pub fn call(self: &Rc<Self>, phase: Phase, stream: Stream) -> Result<Call, ScriptError> {
        let state = CallState::new(Some((phase, stream)), self.limits);
        let task =
            Task::new(&self.lua, &self.run, state).map_err(|error| self.shared.note_failure(error.into()))?;
        Ok(Call::new(Rc::clone(self), task, phase))
    }

    pub(crate) fn entry_point(&self, phase: Phase) -> Option<&Function> {
        let entry_points = self.entry_points.get()?;
        match phase {
            Phase::Request => entry_points.on_request.as_ref(),
            Phase::Response => entry_points.on_response.as_ref(),
        }
    }

    /// Makes the interpreter busy with a task. `function` is what the task starts with, unless it has already started.
    pub(crate) fn submit(&self, task: Rc<RefCell<Task>>, function: Option<Function>) {
        let shared = Rc::clone(&self.shared);
        self.executor.borrow_mut().submit(Box::new(move |lua| {
            let outcome = shared.resume(lua, &task, function).map_err(|error| shared.note_failure(error));
            task.borrow_mut().outcome = Some(outcome);
        }));
    }
}

/// Compiles a script's source code. Precompiled bytecode is refused, because LuaJIT does not verify it and crafted
/// bytecode could escape the sandbox.
pub(crate) fn compile(lua: &Lua, source: &str, globals: Table) -> Result<Function, ScriptError> {
    Ok(lua
        .load(source)
        .set_name("=script")
        .set_mode(ChunkMode::Text)
        .set_environment(globals)
        .into_function()?)
}

/// Returns the script's globals, and the function that runs a part of the script.
fn create_sandbox(lua: &Lua, host: &Table, access: &ScriptAccess) -> mlua::Result<(Table, Function)> {
    // The native proxy never lets a script access files or environment variables. These lists only decide which error the
    // script gets for trying.
    let (paths, variables) = match access {
        ScriptAccess::Sandboxed { paths, variables } => (paths.as_slice(), variables.as_slice()),
        ScriptAccess::Unrestricted => Default::default(),
    };
    let list = |items: &[Arc<str>]| lua.create_sequence_from(items.iter().map(|item| &**item));

    lua.load(LIBRARY).set_name("=library").call::<()>(host)?;
    let sandbox = lua.load(SANDBOX).set_name("=sandbox").into_function()?;
    lua.load(STREAM_HANDLE).set_name("=stream_handle").call((host, sandbox, list(paths)?, list(variables)?))
}

/// Sets the memory limit, and the hook that charges instructions.
fn enforce_limits(
    lua: &Lua,
    state: &Rc<RefCell<CallState>>,
    limits: Limits,
    purpose: Purpose,
) -> mlua::Result<()> {
    // mlua keeps each Lua value that Rust holds on a stack of references, and panics if it cannot grow that stack. That
    // would happen once a script has reached its memory limit. The stack never shrinks, so creating and dropping many
    // values before the limit is set reserves enough room for good.
    drop((0..RESERVED_REFERENCES).map(|_| lua.create_table()).collect::<mlua::Result<Vec<_>>>()?);
    lua.set_memory_limit(limits.memory_bytes)?;

    let state = Rc::clone(state);
    match purpose {
        Purpose::Traffic => set_traffic_hook(lua, state, HOOK_INTERVAL),
        Purpose::Validation => {
            lua.gc_collect()?;
            let sandbox_bytes = lua.used_memory();
            // The cost of an instruction depends on the memory in use, so the hook measures that at every instruction.
            // Otherwise a large value could be made and freed between two measurements without being paid for.
            lua.set_global_hook(HookTriggers::new().every_nth_instruction(1), move |lua, _| {
                let weight = lua.used_memory().saturating_sub(sandbox_bytes) / VALIDATION_STEP_BYTES;
                charge(lua, &state, 1 + weight as u64)
            })
        }
    }
}

/// Sets the hook that checks the limits every `interval` instructions.
///
/// Once the script uses much memory, a single instruction can be slow, such as a comparison of two long strings. The
/// hook then replaces itself with a more frequent one, so that time slices stay short.
fn set_traffic_hook(lua: &Lua, state: Rc<RefCell<CallState>>, interval: u32) -> mlua::Result<()> {
    lua.set_global_hook(HookTriggers::new().every_nth_instruction(interval), move |lua, _| {
        if interval > LARGE_SCRIPT_HOOK_INTERVAL && lua.used_memory() >= LARGE_SCRIPT_BYTES {
            set_traffic_hook(lua, Rc::clone(&state), LARGE_SCRIPT_HOOK_INTERVAL)?;
        }
        charge(lua, &state, interval.into())
    })
}

fn charge(lua: &Lua, state: &RefCell<CallState>, steps: u64) -> mlua::Result<VmState> {
    state.try_borrow_mut().map_err(mlua::Error::runtime)?.budget.charge(lua, steps)?;
    Ok(VmState::Continue)
}
