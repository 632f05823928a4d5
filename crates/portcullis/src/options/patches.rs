//! The option that enables EnvoyPatchPolicy.

use clap::Args;

#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct PatchOptions {
    /// Apply EnvoyPatchPolicies (Envoy only). Whoever can write one controls the Envoy, and can read its keys
    #[arg(long = "enable-envoy-patch-policy", help_heading = "Extensions")]
    pub(crate) is_enabled: bool,
}
