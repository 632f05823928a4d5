//! Type checks and ESLint for the scripts that browsers run, and for the OpenID provider and the HTTP/2 peers that tests use.

use std::fs;
use std::path::Path;

use xtask::process::{self, Failure};
use xtask::tools::{self, NPM};

const BROWSER_SCRIPTS: [&str; 2] =
    ["crates/dashboard/assets/dashboard.js", "testing/bench/distant/distant.js"];
const HTTP2_SCRIPTS: [&str; 2] = ["testing/http2/http2_client.js", "testing/http2/http2_server.js"];

/// Installs the provider's packages if needed, and checks all scripts with the tools among them.
pub(super) fn lint() -> Result<(), Failure> {
    tools::need(&[NPM])?;
    let package = portcullis_oidc_provider::install().map_err(Failure::other)?;
    let npm = |arguments: &[&str]| process::run(process::command("npm", arguments).current_dir(&package));
    npm(&["run", "--silent", "lint"])?;
    // ESLint reads only files below its configuration.
    for script in HTTP2_SCRIPTS.into_iter().chain(BROWSER_SCRIPTS) {
        let source = process::root().join(script);
        let name = Path::new(script).file_name().unwrap_or_default();
        fs::copy(&source, package.join(name)).map_err(Failure::file(source))?;
    }
    npm(&["run", "--silent", "lint-http2"])?;
    npm(&["run", "--silent", "lint-browser"])
}
