//! [`CustomResponse`]: a response that an HTTPRouteFilter or a BackendTrafficPolicy spells out.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::route_filters as rules,
    envoy_proxy::telemetry::sinks::SinkHeader,
    references::LocalObjectRef,
    schema::{object, open_enum},
};

/// The key under which a ConfigMap holds a response body. If the ConfigMap lacks this key, its first key is used.
pub const BODY_KEY: &str = "response.body";

object! {
    /// A response. Its body and header values may contain Envoy's command operators: placeholders such as
    /// `%RESPONSE_CODE%`.
    #[derive(Eq)]
    pub struct CustomResponse {
        /// The status. The CRD accepts any integer.
        pub status_code as "statusCode": Option<i64>,
        /// The `Content-Type` header.
        pub content_type as "contentType": Option<Arc<str>>,
        /// The body.
        pub body: Option<ResponseBody>,
        /// Further headers.
        pub header: Option<ResponseHeaders>,
    }
}

object! {
    /// A response body, inline or from a ConfigMap.
    #[derive(Eq)]
    pub struct ResponseBody {
        /// Which of the fields applies.
        pub body_type as "type": ResponseBodyType = json!("Inline"),
        /// The body itself.
        pub inline: Option<Arc<str>>,
        /// The ConfigMap that holds the body, under [`BODY_KEY`].
        pub value_ref as "valueRef": Option<LocalObjectRef>,
    }
    rules rules::RESPONSE_BODY
}

open_enum! {
    /// Where a response body comes from.
    pub enum ResponseBodyType {
        /// The object itself.
        Inline = "Inline",
        /// A ConfigMap.
        ValueRef = "ValueRef",
    }
}

object! {
    /// The headers of a custom response.
    #[derive(Eq)]
    pub struct ResponseHeaders {
        /// Headers that replace those of the same name.
        pub set: Vec<SinkHeader> [.max_items(16).unique_by(&["name"])],
        /// Headers that are appended.
        pub add: Vec<SinkHeader> [.max_items(16).unique_by(&["name"])],
        /// Always empty: the CRD has the field, but rejects entries.
        pub remove: Vec<Arc<str>> [.max_items(16).unique_items()],
    }
    rules &[&rules::NO_HEADER_REMOVAL]
}
