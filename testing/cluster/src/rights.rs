//! The RBAC permissions that `deploy/` grants the controller, and which of them it uses.

use std::{collections::BTreeSet, fmt, fs, path::Path};

use k8s_openapi::api::rbac::v1::PolicyRule;
use serde::Deserialize;

use portcullis_testkit::workspace;

use crate::{Error, audit::AuditEvent};

/// The manifest with the permissions of every controller.
pub const CONTROLLER: &str = "deploy/rbac.yaml";
/// The manifest with the additional permissions for fleets.
pub const FLEETS: &str = "deploy/rbac-fleets.yaml";

/// A permission: one verb on one resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// The verb, such as `watch`.
    pub verb: String,
    /// The API group; empty for the core group.
    pub group: String,
    /// The plural, with the subresource, if there is one.
    pub resource: String,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group.is_empty() { "" } else { "." };
        write!(f, "{} {}{dot}{}", self.verb, self.resource, self.group)
    }
}

/// The permissions that a request needed. A server-side apply that creates an object needs `create` as well as
/// `patch`.
fn required_permissions(event: AuditEvent) -> impl Iterator<Item = Permission> {
    let AuditEvent { verb, group, resource, code, .. } = event;
    let has_created = verb == "patch" && code == 201;
    let permission = Permission { verb, group, resource };
    let create = has_created.then(|| Permission { verb: "create".to_owned(), ..permission.clone() });
    create.into_iter().chain([permission])
}

/// Every permission that a manifest grants.
///
/// # Errors
/// When the manifest cannot be read.
pub fn all(manifest: &str) -> Result<BTreeSet<Permission>, Error> {
    #[derive(Deserialize)]
    struct Manifest {
        #[serde(default)]
        rules: Vec<PolicyRule>,
    }
    let path = workspace::root().join(manifest);
    let text = fs::read_to_string(&path).map_err(Error::file(&path))?;
    let manifests: Vec<Manifest> = serde_saphyr::from_multiple(&text)
        .map_err(|error| Error::file(&path)(std::io::Error::other(error.to_string())))?;
    Ok(manifests.iter().flat_map(|manifest| &manifest.rules).flat_map(of_rule).collect())
}

/// The permissions that a rule grants.
pub fn of_rule(rule: &PolicyRule) -> impl Iterator<Item = Permission> {
    let lists = |list: &Option<Vec<String>>| list.clone().unwrap_or_default();
    let (groups, resources) = (lists(&rule.api_groups), lists(&rule.resources));
    rule.verbs.clone().into_iter().flat_map(move |verb| {
        let resources = resources.clone();
        groups.clone().into_iter().flat_map(move |group| {
            let verb = verb.clone();
            let permission =
                move |resource| Permission { verb: verb.clone(), group: group.clone(), resource };
            resources.clone().into_iter().map(permission)
        })
    })
}

/// The permissions in a manifest that no request in the audit log used.
///
/// # Errors
/// When the manifest or the log cannot be read.
pub fn unused(manifest: &str, log: &Path) -> Result<BTreeSet<Permission>, Error> {
    let text = fs::read_to_string(log).map_err(Error::file(log))?;
    let used: BTreeSet<Permission> =
        text.lines().filter_map(AuditEvent::read).flat_map(required_permissions).collect();
    Ok(all(manifest)?.difference(&used).cloned().collect())
}
