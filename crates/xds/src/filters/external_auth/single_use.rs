//! Gives an ExternalAuth check its own connection if the request has NTLM or Negotiate credentials. These schemes
//! authenticate the connection (RFC 4559 §6), so on a pooled one, other clients' checks could pass as that user.
//!
//! For backends, Envoy keeps separate connection pools by a key in the filter state, but check requests ignore that key.
//! Sending `Connection: close` would rely on the service to obey, and is malformed if ALPN chooses HTTP/2.
//!
//! So there are two `ext_authz` filters, and dynamic metadata enables exactly one of them for each request. The first
//! uses pooled connections. The second uses a cluster that closes each connection after one request.

use envoy_types::pb::envoy::extensions::filters::http::ext_authz::v3::ExtAuthz;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::Config;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::config::{KeyValuePair, Rule};
use envoy_types::pb::envoy::r#type::matcher::v3::metadata_matcher::{PathSegment, path_segment::Segment};
use envoy_types::pb::envoy::r#type::matcher::v3::value_matcher::MatchPattern;
use envoy_types::pb::envoy::r#type::matcher::v3::{MetadataMatcher, RegexMatchAndSubstitute, ValueMatcher};
use portcullis_model::{AuthProtocol, ExternalAuth, UpstreamProtocol};

use crate::filters::chain::SwitchedConfig;
use crate::listeners::connection_auth::{AUTH_SCHEME_REGEX, CREDENTIAL_HEADERS};
use crate::values::{any, regex};

/// The namespace and the key of the dynamic metadata that holds the detected scheme.
const NAMESPACE: &str = "portcullis.connection_auth";
const KEY: &str = "scheme";

/// Whether checks may need connections of their own, because the service may be reached over HTTP/1. HTTP/2 has no
/// authentication of connections.
pub(super) fn is_needed(auth: &ExternalAuth) -> bool {
    auth.protocol != AuthProtocol::Grpc && auth.cluster.protocol == UpstreamProtocol::Http1
}

/// The filter that records in the metadata the scheme of NTLM or Negotiate credentials, but never the token. It reads the
/// client's headers, so it must run before the filters that move or remove those headers.
pub(super) fn detection() -> SwitchedConfig {
    // The expression matches the whole of any value, and replaces the value by the captured scheme. For other schemes the
    // result is an empty string, for which Envoy sets no metadata.
    let scheme = RegexMatchAndSubstitute {
        pattern: Some(regex(format!(r"^(?:{AUTH_SCHEME_REGEX})?\C*"))),
        substitution: r"\1".to_owned(),
    };
    let metadata_entry = KeyValuePair {
        metadata_namespace: NAMESPACE.to_owned(),
        key: KEY.to_owned(),
        regex_value_rewrite: Some(scheme),
        ..KeyValuePair::default()
    };

    let rule = |header: &str| Rule {
        header: header.to_owned(),
        on_header_present: Some(metadata_entry.clone()),
        ..Rule::default()
    };
    let enabled = Config { request_rules: CREDENTIAL_HEADERS.map(rule).into(), ..Config::default() };
    SwitchedConfig { config: any(&Config::default()), per_route: Some(any(&enabled)), per_host: None }
}

/// Enables `pooled` only for requests without NTLM or Negotiate credentials, and `single_use` only for those with them.
pub(super) fn split(pooled: ExtAuthz, single_use: ExtAuthz) -> [ExtAuthz; 2] {
    let is_detected = MetadataMatcher {
        filter: NAMESPACE.to_owned(),
        path: vec![PathSegment { segment: Some(Segment::Key(KEY.to_owned())) }],
        value: Some(ValueMatcher { match_pattern: Some(MatchPattern::PresentMatch(true)) }),
        invert: false,
    };
    let is_not_detected = MetadataMatcher { invert: true, ..is_detected.clone() };
    [
        ExtAuthz { filter_enabled_metadata: Some(is_not_detected), ..pooled },
        ExtAuthz { filter_enabled_metadata: Some(is_detected), ..single_use },
    ]
}
