//! The Wasm filter's configuration with a deterministic encoding.
//!
//! A resource's version is a digest of its bytes, so equal content must encode to equal bytes. The generated types keep
//! the capabilities in a hash map, which is encoded in random order. So Envoy's messages are declared again here, with a
//! sorted map, and with only the fields that we set.

use std::collections::BTreeMap;

use envoy_types::pb::envoy::config::core::v3::AsyncDataSource;
use envoy_types::pb::envoy::extensions::wasm::v3::EnvironmentVariables;
use envoy_types::pb::google::protobuf::Any;

use crate::values::encoded_as;

/// `envoy.extensions.filters.http.wasm.v3.Wasm`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Wasm {
    #[prost(message, optional, tag = "1")]
    pub(super) config: Option<PluginConfig>,
}

/// `envoy.extensions.wasm.v3.PluginConfig`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PluginConfig {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) root_id: String,
    #[prost(message, optional, tag = "3")]
    pub(super) vm_config: Option<VmConfig>,
    #[prost(message, optional, tag = "4")]
    pub(super) configuration: Option<Any>,
    /// Deprecated in favour of the failure policy `FAIL_OPEN`. We still use it, because with that policy Envoy 1.40 fails
    /// the request that crashes the module.
    #[prost(bool, tag = "5")]
    pub(super) fail_open: bool,
    #[prost(int32, tag = "7")]
    pub(super) failure_policy: i32,
}

/// `envoy.extensions.wasm.v3.VmConfig`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct VmConfig {
    #[prost(string, tag = "1")]
    pub(super) vm_id: String,
    #[prost(string, tag = "2")]
    pub(super) runtime: String,
    #[prost(message, optional, tag = "3")]
    pub(super) code: Option<AsyncDataSource>,
    #[prost(message, optional, tag = "7")]
    pub(super) environment_variables: Option<EnvironmentVariables>,
    #[prost(message, optional, tag = "8")]
    pub(super) capability_restriction_config: Option<CapabilityRestriction>,
}

/// `envoy.extensions.wasm.v3.CapabilityRestrictionConfig`
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct CapabilityRestriction {
    /// The values are empty messages.
    #[prost(btree_map = "string, message", tag = "1")]
    pub(super) allowed_capabilities: BTreeMap<String, ()>,
}

encoded_as!(Wasm, "envoy.extensions.filters.http.wasm.v3", "Wasm");
