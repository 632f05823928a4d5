//! The options of `run` and `controller` that change what manifests resolve to, for the commands that do not serve.

use clap::Args;
use portcullis_inspect::ServingOptions;

use super::{ExtensionOptions, MeshFlags, RateLimitOptions};

#[derive(Args, Debug)]
pub(crate) struct ResolutionOptions {
    #[command(flatten)]
    rate_limits: RateLimitOptions,
    #[command(flatten)]
    extensions: ExtensionOptions,
    #[command(flatten)]
    mesh: MeshFlags,
}

impl ResolutionOptions {
    pub(crate) fn settings(&self) -> ServingOptions {
        ServingOptions {
            rate_limit_service: self.rate_limits.service(),
            applies_patches: self.extensions.enable_envoy_patch_policy,
            refuses_lua_and_wasm: self.extensions.disable_lua_and_wasm,
            mesh: self.mesh.options(),
        }
    }
}
