//! Keeps credentials in a query out of access logs and spans.
//!
//! Only a rule knows which query parameters are *secret*, such as those that hold an API key. But log formats belong to
//! Envoy listeners, which must not depend on routes. So if a request has a secret parameter, a filter stores the path up
//! to that parameter's value in the dynamic metadata. Formats that read the path are rewritten to show that shortened
//! path if there is one ([`redacting_log`](super::credential::redacting_log)).

use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::Config;
use envoy_types::pb::envoy::extensions::filters::http::header_to_metadata::v3::config::{
    KeyValuePair, Rule as HeaderRule,
};
use envoy_types::pb::envoy::r#type::matcher::v3::RegexMatchAndSubstitute;
use envoy_types::pb::envoy::r#type::metadata::v3::{MetadataKey, MetadataKind, metadata_key, metadata_kind};
use envoy_types::pb::envoy::r#type::tracing::v3::{CustomTag, custom_tag};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{Filter, Rule, SecretParameters};

use super::credential::{HEADER, PLACEHOLDER};
use super::recompute;
use crate::routes::matching::regex_escape;
use crate::values::{any, extension, regex};

/// The name of the filter, and the namespace of its metadata.
pub(super) const NAME: &str = "portcullis.secret_parameters";
/// The metadata key of the path to log.
pub(super) const PATH_KEY: &str = "path";

/// The filter for a virtual host's chain. It must precede all filters that may deny a request, because denied requests are
/// logged too. `None` if none of these rules needs it.
pub(super) fn filter<'r>(mut rules: impl Iterator<Item = &'r Rule>) -> Option<TypedExtensionConfig> {
    let is_needed = rules.any(|rule| secret_parameters(rule).is_some());
    is_needed.then(|| extension(NAME, &Config::default()))
}

/// The filter of a listener that fails every request. No rule is known there, so it hides every query.
pub(super) fn filter_for_all() -> TypedExtensionConfig {
    extension(NAME, &Config { request_rules: vec![path_rule(&SecretParameters::All)], ..Config::default() })
}

/// The filter's name and configuration on a rule's routes. `None` if the rule has no secret parameters.
pub(super) fn route_config(rule: &Rule) -> Option<(String, Any)> {
    let mut request_rules = vec![path_rule(&secret_parameters(rule)?)];

    // OIDC may put a token in `Authorization`. Logs hide it by showing a placeholder from the route's metadata. But if
    // routes are recomputed, the request may move with its token to a route that has no such placeholder. So the
    // placeholder is stored in the dynamic metadata too, which stays with the request.
    let forwards_token = |filter: &Filter| matches!(filter, Filter::Oidc(oidc) if oidc.sets_authorization());
    if recompute::is_requested(rule) && rule.filters.iter().any(forwards_token) {
        // `HEADER` is `authorization`, and `PLACEHOLDER` is the text that logs show in its place.
        let placeholder = KeyValuePair { value: PLACEHOLDER.to_owned(), ..KeyValuePair::default() };
        request_rules.push(store(HEADER, placeholder));
    }
    Some((NAME.to_owned(), any(&Config { request_rules, ..Config::default() })))
}

/// The span tag that overwrites Envoy's own `http.url`, if the query has a credential.
pub(crate) fn url_tag() -> CustomTag {
    use metadata_key::{PathSegment, path_segment::Segment};
    let path = vec![PathSegment { segment: Some(Segment::Key(PATH_KEY.to_owned())) }];
    let source = custom_tag::Metadata {
        kind: Some(MetadataKind { kind: Some(metadata_kind::Kind::Request(metadata_kind::Request {})) }),
        metadata_key: Some(MetadataKey { key: NAME.to_owned(), path }),
        default_value: String::new(),
    };
    CustomTag { tag: "http.url".to_owned(), r#type: Some(custom_tag::Type::Metadata(source)) }
}

/// The query parameters to hide for a rule, if any. A rule that recomputes routes hides all parameters. Its request may
/// move to another rule, and the filter runs before it is known which parameters that rule keeps secret.
fn secret_parameters(rule: &Rule) -> Option<SecretParameters> {
    if recompute::is_requested(rule) { Some(SecretParameters::All) } else { SecretParameters::of(rule) }
}

/// The rule that stores the path up to the value of its first secret parameter. It mirrors
/// [`SecretParameters::loggable_length`].
fn path_rule(secrets: &SecretParameters) -> HeaderRule {
    let logged_up_to = match secrets {
        SecretParameters::Named(names) => {
            let names: Vec<String> = names.iter().map(|name| regex_escape(name)).collect();

            // A parameter with `%` in its name is hidden too, because it may be a secret name that is percent-encoded.
            format!("[?&](?:{}|[^?&=]*%[^?&=]*)=", names.join("|"))
        }
        SecretParameters::All => r"\?".to_owned(),
    };

    // The expression matches the whole of any path, and replaces the path by the captured start. For a path without a
    // secret parameter the result is an empty string, for which Envoy sets no metadata.
    let start = RegexMatchAndSubstitute {
        pattern: Some(regex(format!(r"^(\C*?{logged_up_to})?\C*"))),
        substitution: r"\1".to_owned(),
    };
    store(PATH_KEY, KeyValuePair { regex_value_rewrite: Some(start), ..KeyValuePair::default() })
}

/// A rule that stores `value` under `key`. The value is constant, or derived from the path.
fn store(key: &str, value: KeyValuePair) -> HeaderRule {
    let entry = KeyValuePair { metadata_namespace: NAME.to_owned(), key: key.to_owned(), ..value };
    HeaderRule { header: ":path".to_owned(), on_header_present: Some(entry), ..HeaderRule::default() }
}
