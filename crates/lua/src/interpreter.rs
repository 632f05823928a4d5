//! A loaded script, and its calls.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use mlua::chunk::ChunkMode;
use mlua::{Function, HookTriggers, Lua, LuaOptions, RegistryKey, StdLib, Table, Thread, Value, VmState};
use portcullis_model::{LuaScript, ScriptAccess};

use crate::error::printable;
use crate::host::{CallState, HostFunctions};
use crate::limits::{HOOK_INTERVAL, VALIDATION_STEP_BYTES};
use crate::{Body, Limits, Phase, Reply, SANDBOX, ScriptError, Stream};

const LIBRARY: &str = include_str!("lua/library.lua");
const STREAM_HANDLE: &str = include_str!("lua/stream_handle.lua");

/// More Lua values than Rust ever holds at once. The deepest JSON has 128 levels.
const RESERVED_REFERENCES: usize = 512;

/// A Lua state with one script. It belongs to one thread, and the script's globals last as long as it does.
pub struct Interpreter {
    lua: Lua,
    limits: Limits,
    /// That of the call that is running, for the hook and the host functions.
    state: Rc<RefCell<CallState>>,
    /// The last function of `lua/stream_handle.lua`.
    run: Function,
    on_request: Option<Function>,
    on_response: Option<Function>,
    /// The first limit that a call exceeded.
    exceeded_limit: OnceCell<ScriptError>,
}

/// Why a script is loaded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Traffic,
    /// Its log messages are discarded, and its steps are weighted by its memory.
    Validation,
}

/// A call of one of a script's functions.
pub struct Call {
    interpreter: Rc<Interpreter>,
    /// Its coroutine. mlua panics beyond some thousand `Thread` values, and that many calls may wait.
    coroutine: RegistryKey,
    /// The phase, until the call has started.
    unstarted: Option<Phase>,
    state: CallState,
}

/// Why a call has returned.
#[derive(Debug, PartialEq, Eq)]
pub enum Progress {
    /// The function has ended.
    Finished,
    /// It waits for [`Call::set_body`].
    NeedsBody,
    /// It has called `respond()`, which ends it.
    Responded(Reply),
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

    pub(crate) fn load_for(
        purpose: Purpose,
        script: &LuaScript,
        limits: Limits,
    ) -> Result<Rc<Interpreter>, ScriptError> {
        // Without the `jit` library the compiler stays off.
        let libraries = StdLib::BIT | StdLib::MATH | StdLib::OS | StdLib::STRING | StdLib::TABLE;
        let lua = Lua::new_with(libraries, LuaOptions::default())?;
        let state = Rc::new(RefCell::new(CallState::new(None, Limits::DEFAULT)));
        let context = script.context.as_deref().and_then(|json| serde_json::from_str(json).ok());
        let context = context.unwrap_or_else(|| serde_json::Map::new().into());
        let log_name = (purpose == Purpose::Traffic).then(|| Arc::clone(&script.name));
        let host = HostFunctions::create(&lua, &state, log_name, context)?;
        let (globals, run) = create_sandbox(&lua, &host, &script.access)?;
        enforce_limits(&lua, &state, limits, purpose)?;
        let top_level = compile(&lua, &script.source, globals.clone())?;

        let exceeded_limit = OnceCell::new();
        let mut interpreter =
            Interpreter { lua, limits, state, run, on_request: None, on_response: None, exceeded_limit };
        let coroutine = interpreter.lua.create_thread(interpreter.run.clone())?;
        interpreter.resume(&coroutine, (Some(&top_level), false), &mut CallState::new(None, limits))?;
        interpreter.on_request = globals.raw_get(Phase::Request.entry_point())?;
        interpreter.on_response = globals.raw_get(Phase::Response.entry_point())?;
        if interpreter.on_request.is_none() && interpreter.on_response.is_none() {
            return Err(ScriptError::NoEntryPoint);
        }
        Ok(Rc::new(interpreter))
    }

    /// Whether the script has the function for a phase.
    #[must_use]
    pub fn handles(&self, phase: Phase) -> bool {
        self.entry_point(phase).is_some()
    }

    /// Whether a call has exceeded a limit. It was then stopped at an arbitrary instruction, so all calls fail from then
    /// on, and the script has to be loaded again.
    #[must_use]
    pub fn has_exceeded_limit(&self) -> bool {
        self.exceeded_limit.get().is_some()
    }

    /// The bytes that it has allocated, including garbage.
    #[must_use]
    pub fn used_memory(&self) -> usize {
        self.lua.used_memory()
    }

    /// Replaces the [`Limits::memory_bytes`] that it was loaded with, which must not be zero.
    ///
    /// # Errors
    /// When Lua was built without memory limits.
    pub fn set_memory_limit(&self, bytes: usize) -> Result<(), ScriptError> {
        self.lua.set_memory_limit(bytes)?;
        Ok(())
    }

    /// Prepares a call of a function that it [`handles`](Interpreter::handles), which [`Call::resume`] runs.
    ///
    /// # Errors
    /// When the script has no memory left.
    pub fn call(self: &Rc<Self>, phase: Phase, stream: Stream) -> Result<Call, ScriptError> {
        let coroutine =
            self.lua.create_thread(self.run.clone()).and_then(|it| self.lua.create_registry_value(it));
        Ok(Call {
            interpreter: Rc::clone(self),
            coroutine: coroutine.map_err(|error| self.note_failure(error.into()))?,
            unstarted: Some(phase),
            state: CallState::new(Some((phase, stream)), self.limits),
        })
    }

    fn entry_point(&self, phase: Phase) -> Option<&Function> {
        match phase {
            Phase::Request => self.on_request.as_ref(),
            Phase::Response => self.on_response.as_ref(),
        }
    }

    /// `arguments` are those of `run`: a part of the script, and whether it gets the stream handle.
    fn resume(
        &self,
        coroutine: &Thread,
        arguments: (Option<&Function>, bool),
        state: &mut CallState,
    ) -> Result<Progress, ScriptError> {
        if let Some(error) = self.exceeded_limit.get() {
            return Err(error.clone());
        }
        state.budget = state.budget.start();
        std::mem::swap(state, &mut self.state.borrow_mut());
        let outcome = coroutine.resume::<(Value, Value)>(arguments);
        std::mem::swap(state, &mut self.state.borrow_mut());
        state.budget = state.budget.pause();
        match outcome {
            Ok((Value::Nil, _)) => Ok(match state.reply.take() {
                Some(reply) => Progress::Responded(reply),
                None if coroutine.is_resumable() => Progress::NeedsBody,
                None => Progress::Finished,
            }),
            Ok((failure, kind)) => Err(self.note_failure(script_error(failure, &kind))),
            Err(error) => Err(self.note_failure(error.into())),
        }
    }

    fn note_failure(&self, error: ScriptError) -> ScriptError {
        if error.is_limit() {
            self.exceeded_limit.get_or_init(|| error.clone());
        }
        error
    }
}

impl Call {
    /// Runs the script until it ends or waits.
    ///
    /// # Errors
    /// When the script fails. Its changes must then be discarded.
    pub fn resume(&mut self) -> Result<Progress, ScriptError> {
        let coroutine: Thread = self.interpreter.lua.registry_value(&self.coroutine)?;
        let entry_point = self.unstarted.take().and_then(|phase| self.interpreter.entry_point(phase));
        self.interpreter.resume(&coroutine, (entry_point, true), &mut self.state)
    }

    /// Provides the body after [`Progress::NeedsBody`].
    pub fn set_body(&mut self, body: Body) {
        if let Some((_, stream)) = &mut self.state.message {
            stream.body = Some(body);
        }
    }

    /// Takes the message, as the script has changed it.
    pub fn take_stream(&mut self) -> Option<Stream> {
        self.state.message.take().map(|(_, stream)| stream)
    }

    pub(crate) fn has_read_message(&self) -> bool {
        self.state.has_read_message
    }
}

/// Compiles source code, never bytecode, which LuaJIT does not verify.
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
    // These only decide which error a script gets: natively, the sandbox has no functions that access them.
    let (paths, variables) = match access {
        ScriptAccess::Sandboxed { paths, variables } => (paths.as_slice(), variables.as_slice()),
        ScriptAccess::Unrestricted => Default::default(),
    };
    let list = |items: &[Arc<str>]| lua.create_sequence_from(items.iter().map(|item| &**item));
    lua.load(LIBRARY).set_name("=library").call::<()>(host)?;
    let sandbox = lua.load(SANDBOX).set_name("=sandbox").into_function()?;
    lua.load(STREAM_HANDLE).set_name("=stream_handle").call((host, sandbox, list(paths)?, list(variables)?))
}

fn enforce_limits(
    lua: &Lua,
    state: &Rc<RefCell<CallState>>,
    limits: Limits,
    purpose: Purpose,
) -> mlua::Result<()> {
    // mlua panics if it cannot grow its stack of references, as at the memory limit. It never shrinks it.
    drop((0..RESERVED_REFERENCES).map(|_| lua.create_table()).collect::<mlua::Result<Vec<_>>>()?);
    lua.set_memory_limit(limits.memory_bytes)?;
    let state = Rc::clone(state);
    let charge = move |steps| {
        state.try_borrow_mut().map_err(mlua::Error::runtime)?.charge(steps).map(|()| VmState::Continue)
    };
    let every = |instructions| HookTriggers::new().every_nth_instruction(instructions);
    match purpose {
        Purpose::Traffic => {
            lua.set_global_hook(every(HOOK_INTERVAL), move |_, _| charge(HOOK_INTERVAL.into()))
        }
        Purpose::Validation => {
            lua.gc_collect()?;
            let sandbox_bytes = lua.used_memory();
            // At every instruction, or a large value could come and go between two calls of the hook.
            lua.set_global_hook(every(1), move |lua, _| {
                charge(1 + (lua.used_memory().saturating_sub(sandbox_bytes) / VALIDATION_STEP_BYTES) as u64)
            })
        }
    }
}

/// The error for the results of `run`.
fn script_error(failure: Value, kind: &Value) -> ScriptError {
    let message = match failure {
        Value::Error(error) => return (*error).into(),
        Value::String(message) => printable(&message.as_bytes()),
        _ => "the script raised an error that is not a string".to_owned(),
    };
    match kind {
        Value::String(kind) if *kind == "unavailable" => ScriptError::Unavailable(message),
        Value::String(kind) if *kind == "envoy_only" => ScriptError::EnvoyOnly(message),
        _ if message == "not enough memory" => ScriptError::Memory,
        _ => ScriptError::Runtime(message),
    }
}
