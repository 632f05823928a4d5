//! Lua scripts.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Runs a script that is written for Envoy's Lua filter. A rule runs its scripts in order.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LuaScript {
    /// The script's name, as `namespace/policy/index`. Scripts with different names share no Lua variables.
    pub name: Arc<str>,
    /// The script's source code.
    pub source: Arc<str>,
    /// What `filterContext()` returns: a JSON object.
    pub context: Option<Arc<str>>,
    /// What the script may access when it runs on Envoy. On the native proxy, scripts can access no files or
    /// environment variables, whatever this says.
    pub access: ScriptAccess,
}

/// What a script may access besides its request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ScriptAccess {
    /// The script runs in a sandbox, and may access only what is listed.
    Sandboxed {
        /// The files at and below these paths.
        paths: Vec<Arc<str>>,
        /// These environment variables.
        variables: Vec<Arc<str>>,
    },
    /// The script may access everything that the proxy's process may.
    Unrestricted,
}

impl Default for ScriptAccess {
    fn default() -> ScriptAccess {
        ScriptAccess::Sandboxed { paths: Vec::new(), variables: Vec::new() }
    }
}
