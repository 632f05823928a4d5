//! The interpreters of a script: one on each worker that has used it, as in Envoy.
//!
//! Their memory counts against the namespace of the script's policy, because routes of several namespaces may share them.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use portcullis_lua::{Call, Interpreter, Limits, Phase, Progress, ScriptError, Stream};
use portcullis_model::{LuaScript, Reason};

use super::suspension::Suspension;
use crate::budget::{Budget, Reservation};
use crate::filter::Stop;
use crate::limits::MIN_SCRIPT_BYTES;
use crate::state::{SharedState, StateKey, StateRegistry};

const SUSPENDED: Stop = Stop::Error { status: 503, reason: Reason::LuaSuspended };
const OVERFLOW: Stop = Stop::Error { status: 503, reason: Reason::LuaOverflow };

type LoadResult = Result<Rc<LoadedScript>, ScriptError>;
type Owner = Weak<SharedState<ScriptKey>>;

thread_local! {
    /// By the address of the script's state, which its `Owner` keeps from being reused.
    static INTERPRETERS: RefCell<HashMap<usize, (Owner, LoadResult)>> = RefCell::default();
}

/// A script. All rules that have it share its interpreters, which survive changes to the rest of the configuration.
#[derive(Clone, Debug)]
pub(super) struct SharedScript(Arc<SharedState<ScriptKey>>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct ScriptKey(Arc<LuaScript>);

/// The source is left out, because it would be hashed for each rule.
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
    /// Its namespace's.
    pub(super) memory: Rc<Budget>,
    /// For each call.
    pub(super) time: Duration,
}

/// An interpreter, and its part of the namespace's memory.
pub(super) struct LoadedScript {
    interpreter: Rc<Interpreter>,
    memory: RefCell<Reservation>,
}

/// A call of one of a script's functions.
pub(super) struct ScriptCall {
    pub(super) call: Call,
    phase: Phase,
    loaded: Rc<LoadedScript>,
}

impl SharedScript {
    pub(super) fn new(script: &Arc<LuaScript>, registry: &StateRegistry) -> SharedScript {
        SharedScript(registry.get_or_insert(ScriptKey(Arc::clone(script)), Suspension::default))
    }

    fn name(&self) -> &str {
        &self.0.key().0.name
    }

    /// The namespace of its policy.
    pub(super) fn namespace(&self) -> &str {
        self.name().split('/').next().unwrap_or_default()
    }

    /// This worker's interpreter, which is loaded within `budget` if there is none.
    pub(super) fn loaded(&self, budget: &ScriptBudget) -> Result<Rc<LoadedScript>, Stop> {
        if self.0.is_active(Instant::now) {
            return Err(SUSPENDED);
        }
        let cached = INTERPRETERS.with_borrow(|all| Some(all.get(&self.address())?.1.clone()));
        cached.map_or_else(|| self.load(budget), Ok)?.map_err(|error| self.fail(&error))
    }

    /// Also frees the interpreters of scripts that are no longer configured.
    fn load(&self, budget: &ScriptBudget) -> Result<LoadResult, Stop> {
        INTERPRETERS.with_borrow_mut(|all| all.retain(|_, (owner, _)| owner.strong_count() > 0));
        if budget.memory.available() < MIN_SCRIPT_BYTES {
            return Err(OVERFLOW);
        }
        let loaded = LoadedScript::new(&self.0.key().0, budget);
        match &loaded {
            Ok(_) => self.0.on_success(None),
            // It may succeed once the machine or the namespace is less busy. Any other failure would be repeated.
            Err(ScriptError::Time(_) | ScriptError::Memory) => {
                self.on_violation(None);
                return Ok(loaded);
            }
            Err(_) => {}
        }
        INTERPRETERS
            .with_borrow_mut(|all| all.insert(self.address(), (Arc::downgrade(&self.0), loaded.clone())));
        Ok(loaded)
    }

    /// Prepares a call, which [`resume`](SharedScript::resume) runs.
    pub(super) fn call(
        &self,
        loaded: &Rc<LoadedScript>,
        phase: Phase,
        stream: Stream,
    ) -> Result<ScriptCall, Stop> {
        let call = self.run(loaded, phase, || loaded.interpreter.call(phase, stream))?;
        Ok(ScriptCall { call, phase, loaded: Rc::clone(loaded) })
    }

    /// Runs a call until it ends or waits.
    pub(super) fn resume(
        &self,
        ScriptCall { call, phase, loaded }: &mut ScriptCall,
    ) -> Result<Progress, Stop> {
        let progress = self.run(loaded, *phase, || call.resume())?;
        if progress != Progress::NeedsBody {
            self.0.on_success(Some(*phase));
        }
        Ok(progress)
    }

    /// Lets an interpreter work within the namespace's memory. One that exceeds a limit is discarded.
    fn run<T>(
        &self,
        loaded: &LoadedScript,
        phase: Phase,
        work: impl FnOnce() -> Result<T, ScriptError>,
    ) -> Result<T, Stop> {
        let LoadedScript { interpreter, memory } = loaded;
        let was_usable = !interpreter.has_exceeded_limit();
        let limit = Limits::DEFAULT.memory_bytes.min(interpreter.used_memory() + memory.borrow().available());
        let outcome = interpreter.set_memory_limit(limit).and_then(|()| work());
        memory.borrow_mut().set(interpreter.used_memory());
        if was_usable && interpreter.has_exceeded_limit() {
            INTERPRETERS.with_borrow_mut(|all| all.remove(&self.address()));
            self.on_violation(Some(phase));
        }
        outcome.map_err(|error| self.fail(&error))
    }

    fn on_violation(&self, part: Option<Phase>) {
        if let Some(duration) = self.0.on_violation(part, Instant::now()) {
            let script = self.name();
            tracing::warn!(
                script,
                ?duration,
                "a Lua script keeps exceeding a limit and is suspended: its requests get status 503"
            );
        }
    }

    /// The client is not told the error, which may have parts of the script.
    pub(super) fn fail(&self, error: &ScriptError) -> Stop {
        tracing::warn!(script = self.name(), %error, "a Lua script failed: its request gets status 500");
        Stop::Error { status: 500, reason: Reason::LuaFailed }
    }

    fn address(&self) -> usize {
        Arc::as_ptr(&self.0).addr()
    }
}

impl LoadedScript {
    fn new(script: &LuaScript, budget: &ScriptBudget) -> LoadResult {
        let memory_bytes = Limits::DEFAULT.memory_bytes.min(budget.memory.available());
        let interpreter =
            Interpreter::load(script, Limits { memory_bytes, time: budget.time, ..Limits::DEFAULT })?;
        let mut memory = Reservation::new(&budget.memory);
        memory.set(interpreter.used_memory());
        Ok(Rc::new(LoadedScript { interpreter, memory: RefCell::new(memory) }))
    }

    /// Whether the script has the function for a phase.
    pub(super) fn handles(&self, phase: Phase) -> bool {
        self.interpreter.handles(phase)
    }
}
