//! The options of `run` and `controller` that change what manifests resolve to, for the commands that do not serve.

use clap::Args;
use portcullis_inspect::ServingOptions;

use super::{PatchOptions, RateLimitOptions};

#[derive(Args, Debug)]
pub(crate) struct ResolutionOptions {
    #[command(flatten)]
    rate_limits: RateLimitOptions,
    #[command(flatten)]
    patches: PatchOptions,
}

impl ResolutionOptions {
    pub(crate) fn settings(&self) -> ServingOptions {
        ServingOptions {
            rate_limit_service: self.rate_limits.service(),
            applies_patches: self.patches.is_enabled,
        }
    }
}
