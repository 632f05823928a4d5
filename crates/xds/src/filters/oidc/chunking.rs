//! Makes Envoy's `oauth2` filter split large tokens over several cookies.
//!
//! That setting is new in Envoy 1.40, and the generated types of `envoy-types` lack it. So it is encoded here by hand.

use envoy_types::pb::envoy::extensions::filters::http::oauth2::v3::OAuth2Config;
use envoy_types::pb::google::protobuf::Any;
use prost::Message;

use crate::values::{any, encoded_as};

/// `envoy.extensions.filters.http.oauth2.v3.OAuth2PerRoute`
#[derive(Clone, PartialEq, Message)]
struct OAuth2PerRoute {
    /// An encoded `OAuth2Config`.
    #[prost(bytes = "vec", tag = "1")]
    config: Vec<u8>,
}

encoded_as!(OAuth2PerRoute, "envoy.extensions.filters.http.oauth2.v3", "OAuth2PerRoute");

/// The field of `OAuth2Config` that the generated type lacks.
#[derive(Clone, PartialEq, Message)]
struct Chunking {
    /// An empty message has the defaults: up to 8 cookies of 4,096 bytes for a token.
    #[prost(message, optional, tag = "34")]
    token_cookie_chunking: Option<()>,
}

/// A route's settings for the filter: `config`, with chunking enabled.
pub(super) fn per_route(config: &OAuth2Config) -> Any {
    // Protobuf merges concatenated messages, so appending the encoded field adds it to `config`.
    let mut encoded = config.encode_to_vec();
    encoded.extend(Chunking { token_cookie_chunking: Some(()) }.encode_to_vec());
    any(&OAuth2PerRoute { config: encoded })
}
