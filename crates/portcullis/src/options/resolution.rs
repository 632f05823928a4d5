//! The options of `run` and `controller` that change what manifests resolve to, for the commands that do not serve.

use clap::Args;
use portcullis_controller::FatalError;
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
    /// Fails if one of these options was given. It is for callers that ask a running process, which resolves with its
    /// own options. `has_others` is whether the command has been given further options of that kind.
    pub(crate) fn forbid_without_files(&self, has_others: bool) -> Result<(), FatalError> {
        if has_others || self.settings() != ServingOptions::default() {
            return Err(FatalError::usage(
                "with --admin and no files, the options of the running process apply",
            )
            .hint(
                "leave out those about the engine, the resolution and the proxy's place, or name the files",
            ));
        }
        Ok(())
    }

    pub(crate) fn settings(&self) -> ServingOptions {
        ServingOptions {
            rate_limit_service: self.rate_limits.service(),
            applies_patches: self.extensions.enable_envoy_patch_policy,
            refuses_lua_and_wasm: self.extensions.disable_lua_and_wasm,
            mesh: self.mesh.options(),
        }
    }
}
