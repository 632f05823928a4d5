//! A container's effective security context.
//!
//! Source: `SecurityContext` and `PodSecurityContext` field documentation.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Capabilities, PodSecurityContext, SecurityContext};

/// The capabilities that containerd grants by default.
const DEFAULT_CAPABILITIES: &str = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE NET_RAW \
                                    SETFCAP SETGID SETPCAP SETUID SYS_CHROOT";

/// The container's settings over the pod's, over the image's.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Security {
    pub(super) user: i64,
    pub(super) group: i64,
    /// The supplementary groups.
    pub(super) groups: BTreeSet<i64>,
    /// With the prefix `CAP_`.
    pub(super) capabilities: BTreeSet<String>,
    pub(super) no_new_privileges: bool,
    pub(super) read_only_root: bool,
    /// Whether the seccomp profile is `RuntimeDefault`.
    pub(super) default_seccomp: bool,
}

/// Why a container may not start.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SecurityError {
    #[error("container has runAsNonRoot and would run as root")]
    Root,
    #[error("the image's user {0:?} is not UID:GID")]
    ImageUser(String),
}

impl Security {
    pub(crate) fn new(
        pod: &PodSecurityContext,
        container: &SecurityContext,
        image_user: &str,
    ) -> Result<Self, SecurityError> {
        let (user, group) = match container.run_as_user.or(pod.run_as_user) {
            // The group of a user without an entry in /etc/passwd is root.
            Some(user) => (user, 0),
            None => ids(image_user).ok_or_else(|| SecurityError::ImageUser(image_user.to_owned()))?,
        };
        if user == 0 && container.run_as_non_root.or(pod.run_as_non_root) == Some(true) {
            return Err(SecurityError::Root);
        }
        let group = container.run_as_group.or(pod.run_as_group).unwrap_or(group);
        let groups = pod.supplemental_groups.iter().flatten().copied().chain(pod.fs_group).chain([group]);
        let seccomp = container.seccomp_profile.as_ref().or(pod.seccomp_profile.as_ref());
        Ok(Self {
            user,
            group,
            groups: groups.collect(),
            capabilities: capabilities(&container.capabilities.clone().unwrap_or_default()),
            no_new_privileges: container.allow_privilege_escalation == Some(false),
            read_only_root: container.read_only_root_filesystem == Some(true),
            default_seccomp: seccomp.is_some_and(|profile| profile.type_ == "RuntimeDefault"),
        })
    }
}

fn ids(user: &str) -> Option<(i64, i64)> {
    let (user, group) = user.split_once(':')?;
    Some((user.parse().ok()?, group.parse().ok()?))
}

fn capabilities(changes: &Capabilities) -> BTreeSet<String> {
    let is_dropped = |name: &str| changes.drop.iter().flatten().any(|dropped| dropped == name);
    let defaults = DEFAULT_CAPABILITIES.split(' ').filter(|_| !is_dropped("ALL"));
    let names = defaults.chain(changes.add.iter().flatten().map(String::as_str));
    names.filter(|name| !is_dropped(name)).map(|name| format!("CAP_{name}")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn security(pod: Value, container: Value) -> Result<Security, SecurityError> {
        Security::new(&from_value(pod).unwrap(), &from_value(container).unwrap(), "5:6")
    }

    #[test]
    fn the_container_overrides_the_pod_and_the_pod_overrides_the_image() {
        let ids = |pod, container| security(pod, container).map(|security| (security.user, security.group));
        assert_eq!(ids(json!({}), json!({})), Ok((5, 6)));
        assert_eq!(ids(json!({"runAsUser": 7}), json!({})), Ok((7, 0)));
        assert_eq!(ids(json!({"runAsUser": 7, "runAsGroup": 8}), json!({"runAsUser": 9})), Ok((9, 8)));
        assert_eq!(ids(json!({"runAsNonRoot": true}), json!({"runAsUser": 0})), Err(SecurityError::Root));
    }

    #[test]
    fn capabilities_are_added_after_all_are_dropped() {
        let effective = |changes| security(json!({}), json!({"capabilities": changes})).unwrap().capabilities;
        assert_eq!(
            effective(json!({"drop": ["ALL"], "add": ["NET_ADMIN"]})),
            ["CAP_NET_ADMIN".to_owned()].into()
        );
        assert_eq!(effective(json!({})).len(), 14);
        assert_eq!(effective(json!({"drop": ["KILL"]})).len(), 13);
    }
}
