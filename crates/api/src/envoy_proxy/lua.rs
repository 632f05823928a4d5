//! How Lua scripts of policies are validated.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::envoy_proxies as rules,
    schema::{object, open_enum},
};

object! {
    /// How Lua scripts of policies are validated.
    #[derive(Eq)]
    pub struct Lua {
        /// The validation level.
        pub validation_type as "validationType": Option<LuaValidation> = json!("Strict"),
        /// What scripts may access during strict validation.
        pub strict_validation as "strictValidation": Option<Sandbox>,
    }
    rules rules::LUA
}

open_enum! {
    /// How thoroughly scripts are validated.
    pub enum LuaValidation {
        /// Scripts are run in a sandbox.
        Strict = "Strict",
        /// Scripts are only parsed.
        InsecureSyntax = "InsecureSyntax",
        /// Scripts are not validated.
        Disabled = "Disabled",
    }
}

object! {
    /// What scripts may access while they are validated.
    #[derive(Eq)]
    pub struct Sandbox {
        /// Files at and below these paths.
        pub allowed_paths as "allowedPaths":
            Vec<Arc<str>> [.max_items(64).lengths(1, 4096).rules(rules::SANDBOX_PATHS)],
        /// Environment variables.
        pub allowed_env_vars as "allowedEnvVars":
            Vec<Arc<str>> [.max_items(64).lengths(1, 256).rules(&[&rules::NO_BLANK_ENVIRONMENT])],
    }
}
