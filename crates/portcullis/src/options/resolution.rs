//! The options that let a command which only inspects manifests see them as a serving process would.
//!
//! To *resolve* manifests is to turn them into a proxy configuration and statuses. Some options of `run` and
//! `controller` change that result, so the inspecting commands accept the same options.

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
    /// Fails if one of these options was given. A command calls this when it reads no files and asks a running process
    /// instead. That process resolves with its own options, so ours would be silently ignored.
    ///
    /// Also fails if `has_other_ignored_options`, which says that the command was given an option of its own that would
    /// be ignored too, such as `--envoy`.
    pub(crate) fn forbid_with_running_process(
        &self,
        has_other_ignored_options: bool,
    ) -> Result<(), FatalError> {
        if has_other_ignored_options || self.settings() != ServingOptions::default() {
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
