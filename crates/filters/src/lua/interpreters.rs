//! The interpreters of a script: one on each worker that has used it, as in Envoy.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::rc::Rc;
use std::sync::{Arc, Weak};

use portcullis_lua::{Interpreter, Limits, ScriptError};
use portcullis_model::LuaScript;

use crate::state::{SharedState, StateKey, StateRegistry};

type LoadResult = Result<Rc<Interpreter>, ScriptError>;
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
    type State = ();
}

impl SharedScript {
    pub(super) fn new(script: &Arc<LuaScript>, registry: &StateRegistry) -> SharedScript {
        SharedScript(registry.get_or_insert(ScriptKey(Arc::clone(script)), || ()))
    }

    pub(super) fn name(&self) -> &str {
        &self.0.key().0.name
    }

    /// This worker's interpreter. Loading one also frees those of scripts that are no longer configured.
    pub(super) fn interpreter(&self) -> LoadResult {
        let address = Arc::as_ptr(&self.0).addr();
        INTERPRETERS.with_borrow_mut(|interpreters| {
            if let Some((_, loaded)) = interpreters.get(&address).filter(|(_, loaded)| is_current(loaded)) {
                return loaded.clone();
            }
            interpreters.retain(|_, (owner, _)| owner.strong_count() > 0);
            let loaded = Interpreter::load(&self.0.key().0, Limits::DEFAULT);
            interpreters.insert(address, (Arc::downgrade(&self.0), loaded.clone()));
            loaded
        })
    }
}

/// A script that failed to load would fail again, unless the machine was too busy.
fn is_current(loaded: &LoadResult) -> bool {
    match loaded {
        Ok(interpreter) => !interpreter.has_exceeded_limit(),
        Err(error) => !matches!(error, ScriptError::Time(_)),
    }
}
