//! The OpenID provider that tests run: `server.js`, which configures the npm package `oidc-provider`.
#![forbid(unsafe_code)]

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::process::Command;
use std::{fs, io};

use portcullis_golang::{cache_folder, lock_directory};

const FILES: [(&str, &str); 5] = [
    ("eslint.config.js", include_str!("../eslint.config.js")),
    ("package-lock.json", include_str!("../package-lock.json")),
    ("package.json", include_str!("../package.json")),
    ("server.js", include_str!("../server.js")),
    ("tsconfig.json", include_str!("../tsconfig.json")),
];

/// The oldest major version of Node.js that `engines` in `package.json` allows.
const OLDEST_NODE: u32 = 26;

/// Checks that Node.js and npm are installed, and recent enough.
///
/// # Errors
/// If not, with what to do.
pub fn check_node() -> io::Result<()> {
    let version = |program| Command::new(program).arg("--version").output().ok().map(|output| output.stdout);
    let is_recent = version("node").is_some_and(|text| is_recent(&String::from_utf8_lossy(&text)));
    if is_recent && version("npm").is_some() {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "needs Node.js {OLDEST_NODE} or later and npm: install them, or micromamba"
    )))
}

fn is_recent(version: &str) -> bool {
    let major = version.trim_start_matches('v').split('.').next().unwrap_or_default();
    major.parse::<u32>().is_ok_and(|major| major >= OLDEST_NODE)
}

/// A directory in the cache with these sources and the packages that their lock file pins.
///
/// # Errors
/// If npm is missing or cannot install the packages.
pub fn install() -> io::Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    FILES.hash(&mut hasher);
    let directory = cache_folder().join("oidc-provider").join(format!("{:016x}", hasher.finish()));
    let _lock = lock_directory(&directory).map_err(io::Error::other)?;
    let marker = directory.join("installed");
    if marker.exists() {
        return Ok(directory);
    }
    for (name, content) in FILES {
        fs::write(directory.join(name), content)?;
    }
    let arguments = ["ci", "--include=dev", "--ignore-scripts", "--no-audit", "--no-fund"];
    let output = Command::new("npm").args(arguments).current_dir(&directory).output()?;
    if !output.status.success() {
        return Err(io::Error::other(format!("npm ci: {}", String::from_utf8_lossy(&output.stderr))));
    }
    fs::write(marker, "")?;
    Ok(directory)
}

#[cfg(test)]
mod tests {
    #[test]
    fn node_must_be_26_or_later() {
        for (version, expected) in [
            ("v18.20.4\n", false),
            ("v25.9.0\n", false),
            ("v26.0.0\n", true),
            ("v27.1.0\n", true),
            ("", false),
        ] {
            assert_eq!(super::is_recent(version), expected, "{version}");
        }
    }
}
