//! The Lua interpreters of a script: one on each worker that has used the script, as in Envoy.
//!
//! An interpreter runs one call at a time, in *time slices*, so that other requests get the CPU in between. Loading a script runs
//! its *top level*, the code outside its functions. Exceeding the time or memory limit is a *violation*: the interpreter is then
//! discarded, and after repeated violations the script is suspended for a while.
//!
//! An interpreter's memory counts against the namespace of the script's policy, not that of a route, because routes of several
//! namespaces may share it.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use portcullis_lua::{Call, Interpreter, Limits, Phase, Progress, ScriptError, Stream};
use portcullis_model::{LuaScript, Reason};

use super::suspension::Suspension;
use crate::budget::{Budget, Charge, MemoryAccount, Priority, Reservation};
use crate::filter::Stop;
use crate::limits::MIN_SCRIPT_BYTES;
use crate::state::{SharedState, StateKey, StateRegistry};

const SUSPENDED: Stop = Stop::Error { status: 503, reason: Reason::LuaSuspended };
const OVERFLOW: Stop = Stop::Error { status: 503, reason: Reason::LuaOverflow };

type LoadResult = Result<Rc<LoadedScript>, ScriptError>;
/// A weak reference to a script. It is dead once no configuration has the script any more.
type Owner = Weak<SharedState<ScriptKey>>;

thread_local! {
    /// This worker's interpreters, or the errors of loading them. The key is the memory address of the script's state. The
    /// `Owner` keeps that allocation, so no other script can get the same address.
    static INTERPRETERS: RefCell<HashMap<usize, (Owner, LoadResult)>> = RefCell::default();
}

/// A script. All rules that have it share its interpreters, which survive changes to the rest of the configuration.
#[derive(Clone, Debug)]
pub(super) struct SharedScript(Arc<SharedState<ScriptKey>>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct ScriptKey(Arc<LuaScript>);

/// Only the name is hashed. The source may be long, and would be hashed once for each rule that has the script.
impl Hash for ScriptKey {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.name.hash(hasher);
    }
}

impl StateKey for ScriptKey {
    type State = Suspension;
}

/// What an interpreter may use.
pub(super) struct ScriptBudget {
    /// The memory budget for the scripts of the policy's namespace.
    pub(super) memory: Rc<Budget>,
    pub(super) account: Option<Rc<dyn MemoryAccount>>,
    /// The time limit of each call.
    pub(super) time: Duration,
}

impl ScriptBudget {
    /// An empty reservation for an interpreter.
    fn reservation(&self) -> Reservation {
        let mut memory = Reservation::new(&self.memory);
        memory.charge_to(self.account.clone().map(|account| Charge::new(account, Priority::Required)));
        memory
    }
}

/// An interpreter, and its part of the namespace's memory.
pub(super) struct LoadedScript {
    interpreter: Rc<Interpreter>,
    memory: RefCell<Reservation>,
    /// The function that the interpreter ran last, or `None` for the script's top level.
    running: Cell<Option<Phase>>,
}

/// A call of one of a script's functions.
pub(super) struct ScriptCall {
    pub(super) call: Call,
    phase: Phase,
    loaded: Rc<LoadedScript>,
}

/// Frees this thread's interpreters of scripts that are no longer configured.
pub(crate) fn free_unused_interpreters() {
    INTERPRETERS.with_borrow_mut(|all| all.retain(|_, (owner, _)| owner.strong_count() > 0));
}

impl SharedScript {
    pub(super) fn new(script: &Arc<LuaScript>, registry: &StateRegistry) -> SharedScript {
        SharedScript(registry.get_or_insert(ScriptKey(Arc::clone(script)), Suspension::default))
    }

    fn name(&self) -> &str {
        &self.0.key().0.name
    }

    /// The namespace of the script's policy.
    pub(super) fn namespace(&self) -> &str {
        self.name().split('/').next().unwrap_or_default()
    }

    /// Returns this worker's interpreter once it can take a call. Loads it within `budget` if there is none.
    ///
    /// A busy interpreter gets one time slice. `None` if it still cannot take a call, so the caller has to try again.
    pub(super) fn idle_interpreter(&self, budget: &ScriptBudget) -> Result<Option<Rc<LoadedScript>>, Stop> {
        if self.0.is_active(Instant::now) {
            return Err(SUSPENDED);
        }

        let cached =
            INTERPRETERS.with_borrow(|all| all.get(&self.address()).map(|(_, loaded)| loaded.clone()));
        let loaded = match cached {
            Some(Ok(loaded)) => loaded,
            Some(Err(error)) => return Err(self.fail(&error)),
            None => self.load(budget)?,
        };

        self.run_slice(&loaded)?;
        let is_idle = !loaded.interpreter.is_busy() && !loaded.interpreter.has_exceeded_limit();
        Ok(is_idle.then_some(loaded))
    }

    /// Starts an interpreter for this worker, and caches it.
    fn load(&self, budget: &ScriptBudget) -> Result<Rc<LoadedScript>, Stop> {
        free_unused_interpreters();
        if budget.reservation().affordable(MIN_SCRIPT_BYTES) < MIN_SCRIPT_BYTES {
            return Err(OVERFLOW);
        }
        let loaded = LoadedScript::new(&self.0.key().0, budget).map_err(|error| self.fail_to_load(error))?;
        self.cache(Ok(Rc::clone(&loaded)));
        Ok(loaded)
    }

    /// Records that the script could not be loaded. Returns the response for the request.
    fn fail_to_load(&self, error: ScriptError) -> Stop {
        let stop = self.fail(&error);
        match error {
            // A lack of time or memory may be temporary, so loading is tried again later. Any other error would just
            // recur, so it is cached.
            ScriptError::Time(_) | ScriptError::Memory => self.on_violation(None),
            _ => self.cache(Err(error)),
        }
        stop
    }

    fn cache(&self, loaded: LoadResult) {
        INTERPRETERS.with_borrow_mut(|all| all.insert(self.address(), (Arc::downgrade(&self.0), loaded)));
    }

    /// Starts a call on an idle interpreter. [`resume`](SharedScript::resume) runs it.
    pub(super) fn call(
        &self,
        loaded: &Rc<LoadedScript>,
        phase: Phase,
        stream: Stream,
    ) -> Result<ScriptCall, Stop> {
        let call = self.run(loaded, phase, || loaded.interpreter.call(phase, stream))?;
        let mut call = ScriptCall { call, phase, loaded: Rc::clone(loaded) };
        call.submit();
        Ok(call)
    }

    /// Gives one time slice to a call, or to the earlier call that it has to wait for. `None` if the call has neither
    /// ended nor asked for the body yet.
    pub(super) fn resume(&self, running: &mut ScriptCall) -> Result<Option<Progress>, Stop> {
        running.submit();
        self.run_slice(&running.loaded)?;
        let progress = running.call.take_outcome().transpose().map_err(|error| self.fail(&error))?;
        if progress.as_ref().is_some_and(|progress| *progress != Progress::NeedsBody) {
            self.0.on_success(Some(running.phase));
        }
        Ok(progress)
    }

    /// Gives a busy interpreter one time slice, even if it is working on another request's call. That other request may be gone,
    /// and the interpreter would then stay busy for ever if only a call's own request could advance it.
    fn run_slice(&self, loaded: &LoadedScript) -> Result<(), Stop> {
        if !loaded.interpreter.is_busy() {
            return Ok(());
        }

        let run_slice = || loaded.interpreter.run_slice();
        match loaded.running.get() {
            Some(phase) => self.run(loaded, phase, run_slice)?,
            // The script's top level is still running.
            None => {
                loaded.within_memory(run_slice).map_err(|error| self.fail_to_load(error))?;
                if !loaded.interpreter.is_busy() {
                    self.0.on_success(None);
                }
            }
        }
        Ok(())
    }

    /// Lets an interpreter work on a call, and counts a violation if that makes it exceed a limit.
    fn run<T>(
        &self,
        loaded: &LoadedScript,
        phase: Phase,
        work: impl FnOnce() -> Result<T, ScriptError>,
    ) -> Result<T, Stop> {
        let was_usable = !loaded.interpreter.has_exceeded_limit();
        let outcome = loaded.within_memory(work);
        if was_usable && loaded.interpreter.has_exceeded_limit() {
            self.on_violation(Some(phase));
        }
        outcome.map_err(|error| self.fail(&error))
    }

    /// Discards the interpreter, which has exceeded a limit, and may suspend the script. `part` is the function that
    /// ran, or `None` for the top level.
    fn on_violation(&self, part: Option<Phase>) {
        INTERPRETERS.with_borrow_mut(|all| all.remove(&self.address()));
        if let Some(duration) = self.0.on_violation(part, Instant::now()) {
            let script = self.name();
            tracing::warn!(
                script,
                ?duration,
                "a Lua script keeps exceeding a limit and is suspended: its requests get status 503"
            );
        }
    }

    /// Logs an error and returns the response for it. The client is not told the error, which may quote the script.
    pub(super) fn fail(&self, error: &ScriptError) -> Stop {
        tracing::warn!(script = self.name(), %error, "a Lua script failed: its request gets status 500");
        Stop::Error { status: 500, reason: Reason::LuaFailed }
    }

    /// The script's key in `INTERPRETERS`.
    fn address(&self) -> usize {
        Arc::as_ptr(&self.0).addr()
    }
}

impl ScriptCall {
    /// Hands the call to the interpreter, if that can take it now.
    fn submit(&mut self) {
        if self.call.submit() {
            self.loaded.running.set(Some(self.phase));
        }
    }
}

impl LoadedScript {
    fn new(script: &LuaScript, budget: &ScriptBudget) -> LoadResult {
        let mut memory = budget.reservation();
        let memory_bytes = memory.affordable(Limits::DEFAULT.memory_bytes).max(1); // zero would be no limit
        let interpreter =
            Interpreter::start(script, Limits { memory_bytes, time: budget.time, ..Limits::DEFAULT })?;
        memory.set(interpreter.used_memory());
        Ok(Rc::new(LoadedScript { interpreter, memory: RefCell::new(memory), running: Cell::new(None) }))
    }

    /// Lets the interpreter work within the namespace's memory.
    fn within_memory<T>(&self, work: impl FnOnce() -> Result<T, ScriptError>) -> Result<T, ScriptError> {
        let LoadedScript { interpreter, memory, .. } = self;
        let used = interpreter.used_memory().min(Limits::DEFAULT.memory_bytes);
        let limit = used + memory.borrow().affordable(Limits::DEFAULT.memory_bytes - used);
        let outcome = interpreter.set_memory_limit(limit).and_then(|()| work());
        memory.borrow_mut().set(interpreter.used_memory());
        outcome
    }

    /// Whether the script has the function for a phase.
    pub(super) fn handles(&self, phase: Phase) -> bool {
        self.interpreter.handles(phase)
    }
}
