//! The seccomp profile `RuntimeDefault`.

use std::{collections::BTreeSet, fs, io};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The default profile of Podman and buildah, from Debian's `golang-github-containers-common`.
const PROFILE: &str = "/usr/share/containers/seccomp.json";

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Profile {
    default_action: String,
    default_errno_ret: Option<u32>,
    syscalls: Vec<Rule>,
}

#[derive(Deserialize, Serialize)]
struct Rule {
    /// The rule applies only if all of these hold.
    #[serde(default, skip_serializing)]
    includes: Conditions,
    /// The rule does not apply if any of these holds.
    #[serde(default, skip_serializing)]
    excludes: Conditions,
    #[serde(flatten)]
    fields: Map<String, Value>,
}

/// Conditions on the architecture are ignored, because runc skips the system calls of other architectures.
#[derive(Default, Deserialize)]
struct Conditions {
    #[serde(default)]
    caps: BTreeSet<String>,
}

/// The profile for a container with these capabilities, as runc takes it.
pub(super) fn runtime_default(capabilities: &BTreeSet<String>) -> io::Result<Value> {
    let text = fs::read(PROFILE).map_err(|error| io::Error::other(format!("{PROFILE}: {error}")))?;
    let mut profile: Profile = serde_json::from_slice(&text)?;
    profile.syscalls.retain(|rule| {
        rule.includes.caps.is_subset(capabilities) && rule.excludes.caps.is_disjoint(capabilities)
    });
    Ok(json!(profile))
}
