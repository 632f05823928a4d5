//! Whether the proxy pods of a Gateway (its *fleet*) use their node's network.

use serde_json::{Value, json};

use super::{Fleet, patch};

/// The network namespace of a fleet's pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum PodNetwork {
    /// Each pod has its own network namespace.
    #[default]
    Own,
    /// The pods share their node's network namespace (`hostNetwork`).
    Host,
}

impl PodNetwork {
    /// The network that the pods will have once the user's patch is applied. `self` is the network without the patch.
    ///
    /// We need to know that before generating the pods, because some fields suit only one kind of network, such as a sysctl. Otherwise a patch that sets
    /// `hostNetwork` would also have to remove those fields. It would do that by setting them to `null`, but `kubectl apply` drops such a `null` from the
    /// EnvoyProxy.
    pub(super) fn after_patch(self, fleet: &Fleet) -> Self {
        let Some(patch) = fleet.workload_patch() else { return self };
        let workload = json!({"spec": {"template": {"spec": {"hostNetwork": self == Self::Host}}}});
        // An invalid patch is reported when it is applied to the real object.
        let patched = patch::apply(patch, workload).unwrap_or_default();
        match patched.pointer("/spec/template/spec/hostNetwork") {
            Some(Value::Bool(true)) => Self::Host,
            _ => Self::Own,
        }
    }
}
