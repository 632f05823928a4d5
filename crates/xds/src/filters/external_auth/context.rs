//! What a SecurityPolicy adds to a gRPC check request: context extensions and route metadata.
//!
//! This file declares some of Envoy's messages again, with ordered maps. A resource's version is a digest of its bytes, so
//! equal content must encode to equal bytes, and the generated types have hash maps.

use std::collections::BTreeMap;
use std::sync::Arc;

use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{ExtAuthOptions, RouteMetadata, Rule};
use prost::Message;

use crate::ambiguous_paths::Metadata;
use crate::values::{any, encoded_as};

/// `envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute`
#[derive(Clone, PartialEq, Message)]
struct PerRoute {
    #[prost(message, optional, tag = "2")]
    check_settings: Option<CheckSettings>,
}
encoded_as!(PerRoute, "envoy.extensions.filters.http.ext_authz.v3", "ExtAuthzPerRoute");

/// `envoy.extensions.filters.http.ext_authz.v3.CheckSettings`
#[derive(Clone, PartialEq, Message)]
struct CheckSettings {
    #[prost(btree_map = "string, string", tag = "1")]
    context_extensions: BTreeMap<String, String>,
}

/// `google.protobuf.Value`. Exactly one field is set.
#[derive(Clone, PartialEq, Message)]
struct Value {
    #[prost(string, optional, tag = "3")]
    text: Option<String>,
    #[prost(message, optional, tag = "5")]
    object: Option<Struct>,
    #[prost(message, optional, tag = "6")]
    list: Option<ListValue>,
}

/// `google.protobuf.Struct`
#[derive(Clone, PartialEq, Message)]
struct Struct {
    #[prost(btree_map = "string, message", tag = "1")]
    fields: BTreeMap<String, Value>,
}

/// `google.protobuf.ListValue`
#[derive(Clone, PartialEq, Message)]
struct ListValue {
    #[prost(message, repeated, tag = "1")]
    values: Vec<Value>,
}

/// The per-route configuration that enables the check, with its context extensions. `None` if there are none.
pub(super) fn with_extensions(options: &ExtAuthOptions) -> Option<Any> {
    let context_extensions: BTreeMap<_, _> = options
        .context_extensions
        .iter()
        .map(|(name, value)| (name.to_string(), value.expose().to_owned()))
        .collect();
    if context_extensions.is_empty() {
        return None;
    }
    Some(any(&PerRoute { check_settings: Some(CheckSettings { context_extensions }) }))
}

/// Adds a description of the rule to a route's metadata, in the form that Envoy Gateway uses, if one of the rule's
/// authorization services is to be sent it.
pub(crate) fn with_route_metadata(metadata: Option<Metadata>, rule: &Rule) -> Option<Metadata> {
    let Some(description) = rule.auths().find_map(|auth| auth.options.as_ref()?.route_metadata.as_ref())
    else {
        return metadata;
    };

    // The result has the form `{"resources": [{FIELDS, "annotations": {ANNOTATIONS}}]}`.
    let mut resource = string_struct(&description.fields);
    if !description.annotations.is_empty() {
        resource.fields.insert("annotations".to_owned(), object(string_struct(&description.annotations)));
    }
    let resources = Value { list: Some(ListValue { values: vec![object(resource)] }), ..Value::default() };

    let fields = [("resources".to_owned(), resources.encode_to_vec())];
    Some(metadata.unwrap_or_default().with_encoded(RouteMetadata::NAMESPACE, fields))
}

/// A `Struct` whose values are all strings.
fn string_struct(entries: &BTreeMap<Arc<str>, Arc<str>>) -> Struct {
    let text = |value: &str| Value { text: Some(value.to_owned()), ..Value::default() };
    Struct { fields: entries.iter().map(|(key, value)| (key.to_string(), text(value))).collect() }
}

fn object(fields: Struct) -> Value {
    Value { object: Some(fields), ..Value::default() }
}
