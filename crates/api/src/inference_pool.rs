//! [`InferencePool`] of the Gateway API Inference Extension: model servers, and the service that picks one for each request.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::inference_pools as rules,
    gateway::LabelValue,
    kind::GATEWAY_API,
    names::{Group, KindName, Namespace, ObjectName},
    port::PortNumber,
    resource::resource,
    schema::{RequiredField, object, open_enum},
    status::{Condition, ControllerName, MAX_CONDITIONS},
};

/// The maximum number of entries in an InferencePool's `status.parents`.
pub const MAX_POOL_PARENTS: usize = 32;

resource! {
    /// Pods that serve a model.
    pub struct InferencePool: InferencePool {
        spec: InferencePoolSpec,
        status: InferencePoolStatus,
    }
}

object! {
    /// The spec of an InferencePool.
    #[derive(Eq)]
    pub struct InferencePoolSpec {
        /// Selects the pool's members among the Pods of its namespace.
        pub selector: PoolSelector,
        /// The ports of each member. Each is an endpoint of its own.
        pub target_ports as "targetPorts": Vec<PoolPort> [.items(1, 8).rules(&[&rules::UNIQUE_PORTS])] = RequiredField,
        /// The protocol of all target ports.
        pub app_protocol as "appProtocol": PoolProtocol = json!("http"),
        /// The service that chooses the endpoint for each request.
        pub endpoint_picker_ref as "endpointPickerRef": Option<EndpointPickerRef>,
    }
}

object! {
    /// Selects Pods.
    #[derive(Eq)]
    pub struct PoolSelector {
        /// The labels that a Pod must have.
        pub match_labels as "matchLabels": BTreeMap<Arc<str>, LabelValue>
            [.min_properties(1).max_properties(64)] = RequiredField,
    }
}

impl PoolSelector {
    /// The names and values of the labels that a Pod must have.
    pub fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.match_labels.iter().map(|(name, value)| (&**name, value.as_str()))
    }
}

object! {
    /// A port of the members or of the picker's Service.
    #[derive(Eq)]
    pub struct PoolPort {
        /// The port number.
        pub number: PortNumber,
    }
}

open_enum! {
    /// The protocols of a pool's members.
    pub enum PoolProtocol {
        /// HTTP/1.1.
        Http = "http",
        /// Cleartext HTTP/2.
        H2c = "kubernetes.io/h2c",
    }
}

object! {
    /// The endpoint picker of a pool, in the pool's namespace.
    #[derive(Eq)]
    pub struct EndpointPickerRef {
        /// The group of the picker; the core group by default.
        pub group: Group = json!(""),
        /// The kind of the picker; `Service` by default.
        pub kind: KindName = json!("Service"),
        /// The name of the picker.
        pub name: ObjectName,
        /// The port of the Service, not of its pods.
        pub port: Option<PoolPort>,
        /// What happens to requests while the picker fails.
        pub failure_mode as "failureMode": PickerFailureMode = json!("FailClose"),
    }
    reference local;
    rules &[&rules::PICKER_PORT]
}

open_enum! {
    /// What happens to a request whose endpoint picker fails.
    pub enum PickerFailureMode {
        /// The proxy chooses the endpoint.
        FailOpen = "FailOpen",
        /// The request fails.
        FailClose = "FailClose",
    }
}

object! {
    /// The status of an InferencePool: one entry per Gateway that uses it.
    #[derive(Eq, Default)]
    pub struct InferencePoolStatus {
        /// The entries of all controllers.
        pub parents: Vec<PoolParentStatus> [.max_items(MAX_POOL_PARENTS)],
    }
}

object! {
    /// One controller's status of a pool for one parent.
    #[derive(Eq)]
    pub struct PoolParentStatus {
        /// The parent.
        pub parent_ref as "parentRef": PoolParentRef,
        /// The controller that wrote this entry, if it has filled in its name.
        pub controller_name as "controllerName": Option<ControllerName>,
        /// The pool's conditions for this parent.
        pub conditions: Vec<Condition> [.max_items(MAX_CONDITIONS).unique_by(&["type"])],
    }
}

object! {
    /// The parent of a pool, usually a Gateway.
    #[derive(Eq)]
    pub struct PoolParentRef {
        /// The group of the parent; the Gateway API's by default.
        pub group: Group = json!(GATEWAY_API),
        /// The kind of the parent; `Gateway` by default.
        pub kind: KindName = json!("Gateway"),
        /// The name of the parent.
        pub name: ObjectName,
        /// The namespace of the parent; that of the pool if absent.
        pub namespace: Option<Namespace>,
    }
}
