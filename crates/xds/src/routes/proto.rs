//! Route tables with a deterministic encoding.
//!
//! A resource's version is a digest of its bytes, so equal tables must encode to equal bytes. The generated types have hash
//! maps, which are encoded in random order. So Envoy's `RouteConfiguration`, `VirtualHost` and `Route` are declared again
//! here, with sorted maps, and with only the fields that we set.

mod matcher;

use std::collections::BTreeMap;

use envoy_types::pb::envoy::config::core::v3::HeaderValueOption;
use envoy_types::pb::envoy::config::route::v3::{
    DirectResponseAction, RedirectAction, RouteAction, RouteMatch, Tracing, VirtualCluster,
};
use envoy_types::pb::google::protobuf::{Any, BoolValue, UInt64Value};

use prost::bytes::Bytes;

use crate::ambiguous_paths::Metadata;
use crate::values::encoded_as;
pub(super) use matcher::{
    FieldMatcher, MatchMap, Matcher, MatcherList, MatcherTree, MatcherType, OnMatch, OnMatchKind,
};

/// `envoy.config.route.v3.RouteConfiguration`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RouteTable {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    /// Each item is an encoded [`VirtualHost`], so that unchanged virtual hosts can come from a cache. On the wire, bytes
    /// and embedded messages are the same.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(crate) virtual_hosts: Vec<Bytes>,
    #[prost(string, repeated, tag = "8")]
    pub(crate) request_headers_to_remove: Vec<String>,
    #[prost(message, optional, tag = "7")]
    pub(crate) validate_clusters: Option<BoolValue>,
    #[prost(bool, tag = "14")]
    pub(crate) ignore_port_in_host_matching: bool,
    #[prost(btree_map = "string, message", tag = "16")]
    pub(crate) typed_per_filter_config: BTreeMap<String, Any>,
}

/// `envoy.config.route.v3.VirtualHost`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct VirtualHost {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(string, repeated, tag = "2")]
    pub(crate) domains: Vec<String>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) routes: Vec<Route>,
    #[prost(message, repeated, tag = "5")]
    pub(crate) virtual_clusters: Vec<VirtualCluster>,
    #[prost(btree_map = "string, message", tag = "15")]
    pub(crate) typed_per_filter_config: BTreeMap<String, Any>,
    /// A match tree, which is used in place of `routes`.
    #[prost(message, optional, tag = "21")]
    pub(crate) matcher: Option<Matcher>,
    #[prost(message, optional, tag = "24")]
    pub(crate) metadata: Option<Metadata>,
    #[prost(message, optional, tag = "25")]
    pub(crate) request_body_buffer_limit: Option<UInt64Value>,
}

/// `envoy.config.route.v3.RouteList`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RouteList {
    #[prost(message, repeated, tag = "1")]
    pub(crate) routes: Vec<Route>,
}

/// `envoy.config.route.v3.Route`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Route {
    #[prost(message, optional, tag = "1")]
    pub(crate) r#match: Option<RouteMatch>,
    #[prost(message, optional, tag = "4")]
    pub(crate) metadata: Option<Metadata>,
    #[prost(oneof = "Action", tags = "2, 3, 7")]
    pub(crate) action: Option<Action>,
    #[prost(message, repeated, tag = "9")]
    pub(crate) request_headers_to_add: Vec<HeaderValueOption>,
    #[prost(message, repeated, tag = "10")]
    pub(crate) response_headers_to_add: Vec<HeaderValueOption>,
    #[prost(string, repeated, tag = "11")]
    pub(crate) response_headers_to_remove: Vec<String>,
    #[prost(string, repeated, tag = "12")]
    pub(crate) request_headers_to_remove: Vec<String>,
    #[prost(btree_map = "string, message", tag = "13")]
    pub(crate) typed_per_filter_config: BTreeMap<String, Any>,
    #[prost(string, tag = "14")]
    pub(crate) name: String,
    #[prost(message, optional, tag = "15")]
    pub(crate) tracing: Option<Tracing>,
    #[prost(string, tag = "19")]
    pub(crate) stat_prefix: String,
    #[prost(message, optional, tag = "20")]
    pub(crate) request_body_buffer_limit: Option<UInt64Value>,
}

/// A route's `action` oneof.
#[derive(Clone, PartialEq, prost::Oneof)]
#[allow(clippy::large_enum_variant, reason = "most routes hold the largest")]
pub(crate) enum Action {
    #[prost(message, tag = "2")]
    Route(RouteAction),
    #[prost(message, tag = "3")]
    Redirect(RedirectAction),
    #[prost(message, tag = "7")]
    DirectResponse(DirectResponseAction),
}

encoded_as!(RouteTable, "envoy.config.route.v3", "RouteConfiguration");
encoded_as!(RouteList, "envoy.config.route.v3", "RouteList");
encoded_as!(Route, "envoy.config.route.v3", "Route");
