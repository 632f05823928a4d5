//! Our own declarations of some of Envoy's messages, with ordered maps.
//!
//! A resource's version is a digest of its bytes, so equal content must encode to equal bytes. The generated types have
//! hash maps, which are encoded in random order.

use std::collections::BTreeMap;

use envoy_types::pb::google::protobuf::value::Kind;
use envoy_types::pb::google::protobuf::{Any, Value};
use prost::Message;

/// `envoy.config.core.v3.Metadata`
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Metadata {
    #[prost(btree_map = "string, message", tag = "1")]
    filter_metadata: BTreeMap<String, Fields>,
}

/// `google.protobuf.Struct`
#[derive(Clone, PartialEq, prost::Message)]
struct Fields {
    /// Each value is an encoded `google.protobuf.Value`.
    #[prost(btree_map = "string, bytes", tag = "1")]
    fields: BTreeMap<String, Vec<u8>>,
}

/// `envoy.config.route.v3.VirtualHost`, with `typed_per_filter_config` alone.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct HostFilters {
    #[prost(btree_map = "string, message", tag = "15")]
    pub(super) configs: BTreeMap<String, Any>,
}

impl Metadata {
    /// Adds these fields under a namespace, such as a filter's name.
    pub(crate) fn with(self, namespace: &str, fields: impl IntoIterator<Item = (String, Kind)>) -> Metadata {
        let fields =
            fields.into_iter().map(|(name, kind)| (name, Value { kind: Some(kind) }.encode_to_vec()));
        self.with_encoded(namespace, fields)
    }

    /// Like [`Self::with`], for values that are already encoded.
    pub(crate) fn with_encoded(
        mut self,
        namespace: &str,
        fields: impl IntoIterator<Item = (String, Vec<u8>)>,
    ) -> Metadata {
        self.filter_metadata.insert(namespace.to_owned(), Fields { fields: fields.into_iter().collect() });
        self
    }
}
