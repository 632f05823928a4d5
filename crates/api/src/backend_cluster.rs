//! [`BackendCluster`]: a service that the proxy itself calls, such as an authorization service or a telemetry collector.

use serde_json::json;

use crate::{
    cel::references,
    cluster_settings::ClusterSettings,
    names::{Group, KindName, Namespace, ObjectName},
    port::PortNumber,
    references::BackendRef,
    schema::object,
};

object! {
    /// The backends of a service, and the settings for connections to them.
    pub struct BackendCluster {
        /// The deprecated single backend. Only external authorization still accepts it.
        pub backend_ref as "backendRef": Option<SingleBackendRef>,
        /// The backends.
        pub backend_refs as "backendRefs": Vec<ClusterBackendRef> [.max_items(16)],
        /// The settings for connections to them.
        pub backend_settings as "backendSettings": Option<ClusterSettings>,
    }
}

object! {
    /// A weighted backend of a service.
    #[derive(Eq)]
    pub struct ClusterBackendRef {
        /// The group of the backend; the core group by default.
        pub group: Group = json!(""),
        /// The kind of the backend; `Service` by default.
        pub kind: KindName = json!("Service"),
        /// The name of the backend.
        pub name: ObjectName,
        /// The namespace of the backend; that of the referring object if absent.
        pub namespace: Option<Namespace>,
        /// The port of the backend.
        pub port: Option<PortNumber>,
        /// The weight of the backend.
        pub weight: u32 [.range(0, 1_000_000)] = json!(1),
        /// Whether the backend is used only when others are unhealthy.
        pub fallback: Option<bool>,
    }
    reference namespaced;
    rules &[&references::SERVICE_HAS_PORT]
}

object! {
    /// The only backend of a service.
    #[derive(Eq)]
    pub struct SingleBackendRef {
        /// The group of the backend; the core group by default.
        pub group: Group = json!(""),
        /// The kind of the backend; `Service` by default.
        pub kind: KindName = json!("Service"),
        /// The name of the backend.
        pub name: ObjectName,
        /// The namespace of the backend; that of the referring object if absent.
        pub namespace: Option<Namespace>,
        /// The port of the backend.
        pub port: Option<PortNumber>,
    }
    reference namespaced;
    rules &[&references::SERVICE_HAS_PORT]
}

/// The statuses that a filter may respond with when its service fails.
pub(crate) const ERROR_STATUSES: &[i64] = &[
    400, 401, 402, 403, 404, 405, 406, 407, 408, 409, 410, 411, 412, 413, 414, 415, 416, 417, 421, 422, 423,
    424, 426, 428, 429, 431, 500, 501, 502, 503, 504, 505, 506, 507, 508, 510, 511,
];

impl From<&ClusterBackendRef> for BackendRef {
    fn from(backend: &ClusterBackendRef) -> Self {
        let ClusterBackendRef { group, kind, name, namespace, port, weight, .. } = backend.clone();
        Self { group, kind, name, namespace, port, weight }
    }
}

impl From<&SingleBackendRef> for BackendRef {
    fn from(backend: &SingleBackendRef) -> Self {
        let SingleBackendRef { group, kind, name, namespace, port } = backend.clone();
        Self { group, kind, name, namespace, port, weight: 1 }
    }
}
