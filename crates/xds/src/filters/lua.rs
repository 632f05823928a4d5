//! Lua scripts, as Envoy's `lua` filter.

use portcullis_model::LuaScript;

use super::Translate;

impl Translate for &LuaScript {}
