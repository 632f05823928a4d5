//! Filters that are fixed Lua scripts. Their settings are the script's data, never a part of its source.

use envoy_types::pb::envoy::extensions::filters::http::lua::v3::lua_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::{Lua, LuaPerRoute};
use portcullis_model::FormatString;
use serde_json::{Value, json};

use super::chain::EnvoyFilter;
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, boolean, json_struct, text};

/// The Lua functions that precede each script.
const LIBRARY: &str = include_str!("scripted/library.lua");

/// A filter that runs `script`, which finds `settings` under that name in its filter context.
pub(super) fn filter(kind: &str, script: &str, settings: &Value, context: &RuleContext<'_>) -> EnvoyFilter {
    let data = json!({"settings": settings, "max_bytes": FormatString::MAX_EXPANSION_BYTES});
    let idle = Lua { clear_route_cache: Some(boolean(false)), ..Lua::default() };
    let per_route = LuaPerRoute {
        r#override: Some(Override::SourceCode(text([LIBRARY, script].concat()))),
        filter_context: data.as_object().map(json_struct),
        ..LuaPerRoute::default()
    };
    EnvoyFilter::with_settings(kind, &names::digest(settings), any(&idle), any(&per_route), context)
}
