//! Keeps credentials in a query out of access logs.
//!
//! Log formats belong to listeners, which must not depend on routes. So a filter stores the start of a path that has a
//! credential in dynamic metadata, and formats that read the path prefer that ([`redacting_log`](super::credential::redacting_log)).

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::Config;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::config::{
    KeyValuePair, Rule as HeaderRule,
};
use envoy_types::pb::envoy::r#type::matcher::v3::RegexMatchAndSubstitute;
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{Rule, SecretParameters};

use crate::routes::matching::regex_escape;
use crate::values::{any, extension, regex};

/// The name of the filter, and the namespace of its metadata.
pub(super) const NAME: &str = "portcullis.secret_parameters";
/// The metadata key of the path to log.
pub(super) const PATH_KEY: &str = "path";

/// The filter, if any of these rules needs it. It must precede all filters that may deny a request.
pub(super) fn filter<'r>(mut rules: impl Iterator<Item = &'r Rule>) -> Option<TypedExtensionConfig> {
    rules.any(|rule| SecretParameters::of(rule).is_some()).then(|| extension(NAME, &Config::default()))
}

/// The filter's configuration on a rule's routes. It mirrors [`SecretParameters::loggable_length`].
pub(super) fn route_config(rule: &Rule) -> Option<(String, Any)> {
    let names: Vec<String> = SecretParameters::of(rule)?.names().map(regex_escape).collect();
    // Every path matches as a whole. One without a credential leaves an empty string, for which Envoy sets no metadata.
    let start = RegexMatchAndSubstitute {
        pattern: Some(regex(format!(r"^(\C*?[?&](?:{})=)?\C*", names.join("|")))),
        substitution: r"\1".to_owned(),
    };
    let entry = KeyValuePair {
        metadata_namespace: NAME.to_owned(),
        key: PATH_KEY.to_owned(),
        regex_value_rewrite: Some(start),
        ..KeyValuePair::default()
    };
    let rule =
        HeaderRule { header: ":path".to_owned(), on_header_present: Some(entry), ..HeaderRule::default() };
    Some((NAME.to_owned(), any(&Config { request_rules: vec![rule], ..Config::default() })))
}
