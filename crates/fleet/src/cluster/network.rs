//! Whether a fleet's pods use their node's network.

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
    /// The network that the pods have once the user's patch is applied to a workload with this network.
    ///
    /// The pods are generated for the resulting network, so that the patch need not remove any field that suits only
    /// the other one: `kubectl apply` drops the `null` that would remove it.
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
