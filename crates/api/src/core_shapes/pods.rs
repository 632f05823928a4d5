//! The schemas of pod scheduling and security settings.

use super::{
    boolean,
    containers::{name_and_value, se_linux_options, security_profile, windows_options},
    int32, int64, list,
    scaling::{label_requirement, label_selector},
    shapes, text,
};

// Each `name { field: schema, .. }` defines a function `name()` that returns the schema of a Kubernetes object.
// `field!` is required, and `=> value` is a default. Kubernetes types with the same fields share one definition.
shapes! {
    node_selector_term { matchExpressions: list(label_requirement()), matchFields: list(label_requirement()) }
    preferred_node { preference!: node_selector_term(), weight!: int32() }
    node_selector { nodeSelectorTerms!: list(node_selector_term()) }
    node_affinity {
        preferredDuringSchedulingIgnoredDuringExecution: list(preferred_node()),
        requiredDuringSchedulingIgnoredDuringExecution: node_selector(),
    }
    pod_affinity_term {
        labelSelector: label_selector(), matchLabelKeys: list(text()), mismatchLabelKeys: list(text()),
        namespaceSelector: label_selector(), namespaces: list(text()), topologyKey!: text(),
    }
    weighted_pod_affinity_term { podAffinityTerm!: pod_affinity_term(), weight!: int32() }
    pod_affinity {
        preferredDuringSchedulingIgnoredDuringExecution: list(weighted_pod_affinity_term()),
        requiredDuringSchedulingIgnoredDuringExecution: list(pod_affinity_term()),
    }
    affinity { nodeAffinity: node_affinity(), podAffinity: pod_affinity(), podAntiAffinity: pod_affinity() }
    pod_security_context {
        appArmorProfile: security_profile(), fsGroup: int64(), fsGroupChangePolicy: text(),
        runAsGroup: int64(), runAsNonRoot: boolean(), runAsUser: int64(), seLinuxChangePolicy: text(),
        seLinuxOptions: se_linux_options(), seccompProfile: security_profile(),
        supplementalGroups: list(int64()), supplementalGroupsPolicy: text(), sysctls: list(name_and_value()),
        windowsOptions: windows_options(),
    }
    local_object_ref { name: text() => "" }
    toleration { effect: text(), key: text(), operator: text(), tolerationSeconds: int64(), value: text() }
    topology_spread_constraint {
        labelSelector: label_selector(), matchLabelKeys: list(text()), maxSkew!: int32(),
        minDomains: int32(), nodeAffinityPolicy: text(), nodeTaintsPolicy: text(), topologyKey!: text(),
        whenUnsatisfiable!: text(),
    }
}
