//! Type checks and ESLint for the dashboard's script, and for that of the OpenID provider that tests use.

use std::fs;

use xtask::process::{self, Failure};
use xtask::tools::{self, NPM};

const DASHBOARD_SCRIPT: &str = "crates/dashboard/assets/dashboard.js";

/// Installs the provider's packages if needed, and checks both scripts with the tools among them.
pub(super) fn lint() -> Result<(), Failure> {
    tools::need(&[NPM])?;
    let package = portcullis_oidc_provider::install().map_err(Failure::other)?;
    let npm = |arguments: &[&str]| process::run(process::command("npm", arguments).current_dir(&package));
    npm(&["run", "--silent", "lint"])?;
    // ESLint reads only files below its configuration.
    let source = process::root().join(DASHBOARD_SCRIPT);
    fs::copy(&source, package.join("dashboard.js")).map_err(Failure::file(source))?;
    npm(&["run", "--silent", "lint-dashboard"])
}
