//! The spec of EnvoyPatchPolicy. Source: Envoy Gateway v1.10.0.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    envoy_proxy::bootstrap::JsonPatch,
    references::LocalObjectRef,
    schema::{SchemaType, object, open_enum},
};

object! {
    /// Patches to the xDS resources of a Gateway.
    pub struct EnvoyPatchPolicySpec {
        /// The format of the patches.
        pub patch_type as "type": PatchType,
        /// The patches, in order.
        pub json_patches as "jsonPatches": Vec<ResourcePatch>,
        /// Policies apply by priority, the lowest first. If absent, 0.
        pub priority: Option<i32>,
        /// A Gateway, or a GatewayClass that merges its Gateways.
        pub target_ref as "targetRef": LocalObjectRef => parents,
    }
}

open_enum! {
    /// Formats of patches.
    pub enum PatchType {
        /// JSON Patch (RFC 6902).
        JsonPatch = "JSONPatch",
    }
}

object! {
    /// One operation on one resource.
    pub struct ResourcePatch {
        /// The resource's type.
        pub resource_type as "type": ResourceType,
        /// The resource's name.
        pub name: Arc<str>,
        /// The operation. `add` without a path adds the resource.
        pub operation: JsonPatch,
    }
}

open_enum! {
    /// The types of resources that can be patched.
    pub enum ResourceType {
        /// A listener.
        Listener = "type.googleapis.com/envoy.config.listener.v3.Listener",
        /// A route table.
        RouteConfiguration = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
        /// A cluster.
        Cluster = "type.googleapis.com/envoy.config.cluster.v3.Cluster",
        /// A cluster's endpoints.
        ClusterLoadAssignment = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
        /// A secret.
        Secret = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
    }
}

impl ResourcePatch {
    /// The operation as JSON.
    pub fn operation_json(&self) -> Value {
        self.operation.write().unwrap_or_default()
    }
}
