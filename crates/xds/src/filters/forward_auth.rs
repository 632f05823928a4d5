//! Forward authentication, as a fixed Lua script. `ext_authz` accepts only 200, and can neither redirect nor expand variables.

use envoy_types::pb::envoy::extensions::filters::http::lua::v3::lua_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::{Lua, LuaPerRoute};
use portcullis_model::{FormatString, ForwardAuth, Rule};
use serde_json::json;

use super::Translate;
use super::chain::EnvoyFilter;
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, boolean, json_struct, text};

const SCRIPT: &str = include_str!("forward_auth.lua");

impl Translate for &ForwardAuth {
    /// The settings are the script's data, never a part of its source.
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let ForwardAuth {
            cluster,
            authority,
            method,
            target,
            headers,
            response_headers,
            variables: _,
            sign_in,
        } = self;
        let data = json!({"auth": {
            "cluster": context.cluster(cluster), "authority": authority, "method": method, "target": target, "headers": headers,
            "response_headers": response_headers, "sign_in": sign_in, "max_bytes": FormatString::MAX_EXPANSION_BYTES,
        }});
        let idle = Lua { clear_route_cache: Some(boolean(false)), ..Lua::default() };
        let settings = LuaPerRoute {
            r#override: Some(Override::SourceCode(text(SCRIPT.to_owned()))),
            filter_context: data.as_object().map(json_struct),
            ..LuaPerRoute::default()
        };
        vec![EnvoyFilter::with_settings(
            "forward_auth",
            &names::digest(&data),
            any(&idle),
            any(&settings),
            context,
        )]
    }
}
