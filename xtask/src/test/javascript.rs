//! Type checks and ESLint for the script of the OpenID provider that tests use.

use crate::process::{self, Failure};

/// Installs the provider's packages if needed, and checks its script.
pub(super) fn lint() -> Result<(), Failure> {
    let package = portcullis_oidc_provider::install().map_err(Failure::other)?;
    process::run(process::command("npm", &["run", "--silent", "lint"]).current_dir(package))
}
