//! Converts `spec.lua` of an EnvoyExtensionPolicy. The Gateway's EnvoyProxy says how the scripts are validated.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::envoy_proxy::lua::LuaValidation;
use portcullis_api::extension_policy::lua::Lua;
use portcullis_api::field_path::Step;
use portcullis_lua::{Coverage, ScriptError};
use portcullis_model::{Filter, LuaScript, ScriptAccess};
use serde_json::Value;

use crate::base::causes::LUA_PARTLY_VALIDATED;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::policy_kinds::conversion::PolicyContext;

/// The key of a ConfigMap that holds the script.
const CONFIG_MAP_KEY: &str = "lua";

/// Converts one entry of `lua`. Returns `None` after reporting an error.
pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, lua: &Lua) -> Option<Filter> {
    // Schema validation has already checked that `type` agrees with whichever of `inline` and `valueRef` is set.
    let Lua { source_type: _, inline, value_ref, filter_context } = lua;
    super::check_code_is_allowed(cx, path)?;

    let source_path = path.field(if value_ref.is_some() { "valueRef" } else { "inline" });
    let source = match value_ref {
        Some(reference) => cx.config_map_text(&source_path, reference, CONFIG_MAP_KEY)?.into(),
        None => cx.required(&source_path, inline.clone())?,
    };

    let context = match filter_context {
        None => None,
        Some(context @ Value::Object(_)) => Some(context.to_string().into()),
        Some(_) => return cx.invalid(&path.field("filterContext"), "it must be an object"),
    };

    let (validation, access) = validation_and_access(cx.envoy_proxy().as_ref());

    let author = cx.author(path);

    // `path` always ends in the script's index, because the caller iterates over the list `lua`.
    let Some(Step::Index(index)) = path.steps().last() else {
        return cx.invalid(path, "it is not in a list");
    };

    // The name identifies the script by its policy and its position in the list.
    let name = format!("{}/{}/{index}", author.namespace, author.name).into();
    let script = LuaScript { name, source, context, access };

    let check = match validation {
        // No Gateway serves the policy, so no EnvoyProxy says what the script may access. We can only check its syntax.
        _ if cx.gateway().is_none() => ScriptCheck::Syntax,
        LuaValidation::Disabled => return Some(Filter::Lua(Arc::new(script))),
        LuaValidation::InsecureSyntax => ScriptCheck::Syntax,
        LuaValidation::Strict | LuaValidation::Other(_) => ScriptCheck::Run,
    };

    // The script is the key of the cached query. Leaving out its name lets equal scripts share one validation, however
    // many policies have them.
    let unnamed = LuaScript { name: Arc::default(), ..script.clone() };
    match &*cx.view.get(&ScriptValidation { script: unnamed, check }) {
        Ok(Coverage::Complete) => {}
        Ok(Coverage::Partial) => {
            cx.report(
                &LUA_PARTLY_VALIDATED,
                &source_path,
                "the script ran too long to be validated to its end",
            );
        }
        Err(error) => return cx.invalid(&source_path, error),
    }

    Some(Filter::Lua(Arc::new(script)))
}

/// The query that validates a script. It reads no object, so its result is kept for as long as any policy has that
/// script.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ScriptValidation {
    script: LuaScript,
    check: ScriptCheck,
}

/// How thoroughly a script is validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ScriptCheck {
    /// The script is only parsed.
    Syntax,
    /// The script is given a trial run.
    Run,
}

// `LuaScript` does not implement `Hash`. Hashing only some fields is enough, because equality compares them all.
impl Hash for ScriptValidation {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.script.source, &self.script.context).hash(state);
    }
}

impl Query for ScriptValidation {
    type Value = Result<Coverage, ScriptError>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        match self.check {
            ScriptCheck::Syntax => {
                portcullis_lua::check_syntax(&self.script.source).map(|()| Coverage::Complete)
            }
            ScriptCheck::Run => {
                portcullis_lua::validate(&self.script, view.engine().capabilities.whole_lua_api)
            }
        }
    }
}

/// How scripts are to be validated according to the EnvoyProxy, and what they may access when they run on Envoy.
fn validation_and_access(envoy_proxy: Option<&EnvoyProxySpec>) -> (LuaValidation, ScriptAccess) {
    let lua = envoy_proxy.and_then(|spec| spec.lua.as_ref());

    // `lua.validationType` takes precedence over `luaValidation`.
    let validation = lua
        .and_then(|lua| lua.validation_type.clone())
        .or_else(|| envoy_proxy?.lua_validation.clone())
        .unwrap_or(LuaValidation::Strict);
    let access = match (&validation, lua.and_then(|lua| lua.strict_validation.as_ref())) {
        (LuaValidation::InsecureSyntax | LuaValidation::Disabled, _) => ScriptAccess::Unrestricted,
        (_, Some(allowed)) => ScriptAccess::Sandboxed {
            paths: allowed.allowed_paths.iter().map(|path| path.trim_end_matches('/').into()).collect(),
            variables: allowed.allowed_env_vars.clone(),
        },
        (_, None) => ScriptAccess::default(),
    };
    (validation, access)
}
