//! Checks Envoy's version.

use std::fmt;
use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;

use super::error::HostError;

/// The oldest Envoy that supports everything the generated resources use.
pub const MIN_VERSION: Version = Version { major: 1, minor: 40, patch: 0 };

/// A version of Envoy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The major version, so far always 1.
    pub major: u16,
    /// The minor version, released quarterly.
    pub minor: u16,
    /// The patch version.
    pub patch: u16,
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// Runs `envoy --version`, and returns the version if it is supported.
///
/// # Errors
/// If the program cannot be run, is not Envoy, or is older than [`MIN_VERSION`].
pub async fn version(program: &Path) -> Result<Version, HostError> {
    let result =
        Command::new(program).arg("--version").stdin(Stdio::null()).kill_on_drop(true).output().await;
    let output = result.map_err(|cause| HostError::Run { program: program.to_owned(), cause })?;

    let stdout = String::from_utf8_lossy(&output.stdout);
    let Some(found) = parse(&stdout) else {
        let answer = stdout.trim().chars().take(200).collect();
        return Err(HostError::NoEnvoy { program: program.to_owned(), answer });
    };
    if found < MIN_VERSION {
        return Err(HostError::TooOld { program: program.to_owned(), found });
    }
    Ok(found)
}

/// Parses `…/envoy  version: COMMIT/1.40.0/Clean/RELEASE/BoringSSL`. A development build has `1.40.0-dev`.
fn parse(output: &str) -> Option<Version> {
    let (_, build) = output.split_once(" version: ")?;
    let fields: Vec<&str> = build.trim().split('/').collect();
    let [_commit, number, _source_state, _build_type, _tls] = fields[..] else { return None };

    let without_suffix = number.split('-').next()?;
    let parts: Vec<&str> = without_suffix.split('.').collect();
    let [major, minor, patch] = parts[..] else { return None };
    Some(Version { major: major.parse().ok()?, minor: minor.parse().ok()?, patch: patch.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_release_and_development_versions_and_rejects_other_programs() {
        let read = |output| parse(output).map(|version| version.to_string());
        let release = "\n/usr/bin/envoy  version: 9e5580933739775e/1.40.0/Clean/RELEASE/BoringSSL\n\n";
        assert_eq!(read(release).as_deref(), Some("1.40.0"));
        let development = "envoy  version: 9e5580933739775e/1.41.2-dev/Modified/DEBUG/BoringSSL\n";
        assert_eq!(read(development).as_deref(), Some("1.41.2"));
        for other in
            ["nginx version: nginx/1.28.0", "envoy  version: x/1.40/Clean", "ls (GNU coreutils) 9.1", ""]
        {
            assert_eq!(read(other), None, "{other}");
        }
    }
}
