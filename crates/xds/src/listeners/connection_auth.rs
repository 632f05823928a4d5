//! Gives requests with NTLM or Negotiate credentials a backend connection pool for their client connection alone.
//!
//! These schemes authenticate the connection, not the request (RFC 4559 §6). On a shared backend connection, other
//! clients' requests would pass as that user.
//!
//! Envoy keeps a separate pool for each value of the hashable filter state that is shared with the upstream connection.
//! Only requests with these credentials get such state, so all other requests share one pool, and no cluster has to be
//! duplicated.
//!
//! Two kinds of requests ignore that state. Mirrored requests therefore have these credentials redacted. For the check
//! requests of external authorization, see `filters::external_auth::single_use`.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::{HeaderMutation, header_mutation};
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::core::v3::substitution_format_string::Format;
use envoy_types::pb::envoy::config::core::v3::{
    HeaderValueOption, SubstitutionFormatString, TypedExtensionConfig,
};
use envoy_types::pb::envoy::extensions::common::matching::v3::ExtensionWithMatcher;
use envoy_types::pb::envoy::extensions::filters::common::matcher::action::v3::SkipFilter;
use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::FilterStateValue;
use envoy_types::pb::envoy::extensions::filters::common::set_filter_state::v3::filter_state_value::{
    Key, SharedWithUpstream, Value,
};
use envoy_types::pb::envoy::extensions::filters::http::set_filter_state::v3::Config;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use envoy_types::pb::envoy::r#type::matcher::v3::HttpRequestHeaderMatchInput;
use envoy_types::pb::xds::core::v3::TypedExtensionConfig as MatcherExtension;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, PredicateList, SinglePredicate, single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType, OnMatch, on_match};
use envoy_types::pb::xds::r#type::matcher::v3::regex_matcher::{EngineType, GoogleRe2};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::xds::r#type::matcher::v3::{Matcher, RegexMatcher, StringMatcher};

use crate::routes::header_with_operators;
use crate::values::{any, text};

const NAME: &str = "portcullis.connection_auth";

/// The key of the filter state that holds what a mirror gets in place of NTLM or Negotiate credentials.
const REDACTED_KEY: &str = "portcullis.redacted_credentials";

/// The headers that may hold NTLM or Negotiate credentials.
pub(crate) const CREDENTIAL_HEADERS: [&str; 2] = ["authorization", "proxy-authorization"];

/// A regular expression that matches the value of such a header up to the scheme, and captures the scheme. Envoy joins
/// repeated headers with commas, so the scheme may follow a comma. `\C` is any byte, so a value need not be UTF-8.
pub(crate) const AUTH_SCHEME_REGEX: &str = r"(?:\C*,)?[ \t]*((?i:ntlm|negotiate))";

/// The filter that sets the filter state, only on requests with such credentials. It has to follow all filters that may
/// set credentials.
pub(super) fn filter() -> HttpFilter {
    let config = Config {
        on_request_headers: vec![pool_key(), filter_state_value(REDACTED_KEY, "envoy.string", "redacted")],
        ..Config::default()
    };

    let conditional = ExtensionWithMatcher {
        xds_matcher: Some(skip_without_credentials()),
        extension_config: Some(TypedExtensionConfig {
            name: "state".to_owned(),
            typed_config: Some(any(&config)),
        }),
        ..ExtensionWithMatcher::default()
    };

    HttpFilter {
        name: NAME.to_owned(),
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&conditional))),
        ..HttpFilter::default()
    }
}

/// The changes that redact such credentials in a mirrored request. For other requests the filter state is missing, so
/// the new value is empty, and Envoy skips the change.
pub(crate) fn redactions() -> Vec<HeaderMutation> {
    let redaction = |header| {
        let overwrite = HeaderValueOption {
            append_action: HeaderAppendAction::OverwriteIfExists.into(),
            ..header_with_operators(header, &format!("%FILTER_STATE({REDACTED_KEY}:PLAIN)%"))
        };
        HeaderMutation { action: Some(header_mutation::Action::Append(overwrite)) }
    };
    CREDENTIAL_HEADERS.map(redaction).into()
}

/// The filter state that gives a client connection its own pool: the connection's ID, shared with the upstream
/// connection.
fn pool_key() -> FilterStateValue {
    FilterStateValue {
        shared_with_upstream: SharedWithUpstream::Once.into(),
        ..filter_state_value("portcullis.client_connection", "envoy.hashable_string", "%CONNECTION_ID%")
    }
}

/// Sets a filter state object from a format string. An empty `factory` means the one registered for the key.
pub(crate) fn filter_state_value(key: &str, factory: &str, format: &str) -> FilterStateValue {
    let format = Format::TextFormatSource(text(format.to_owned()));
    FilterStateValue {
        key: Some(Key::ObjectKey(key.to_owned())),
        factory_key: factory.to_owned(),
        value: Some(Value::FormatString(SubstitutionFormatString {
            format: Some(format),
            ..Default::default()
        })),
        ..FilterStateValue::default()
    }
}

/// The matcher that skips the filter if neither header has such credentials.
fn skip_without_credentials() -> Matcher {
    let predicate = CREDENTIAL_HEADERS.map(has_credentials).into();
    let either = Predicate { match_type: Some(MatchType::OrMatcher(PredicateList { predicate })) };

    let skip = MatcherExtension { name: "skip".to_owned(), typed_config: Some(any(&SkipFilter {})) };
    let neither = FieldMatcher {
        predicate: Some(Predicate { match_type: Some(MatchType::NotMatcher(Box::new(either))) }),
        on_match: Some(OnMatch { on_match: Some(on_match::OnMatch::Action(skip)), ..OnMatch::default() }),
    };
    let list = MatcherType::MatcherList(MatcherList { matchers: vec![neither] });
    Matcher { matcher_type: Some(list), ..Matcher::default() }
}

/// True if this request header has NTLM or Negotiate credentials.
fn has_credentials(header: &str) -> Predicate {
    let input = HttpRequestHeaderMatchInput { header_name: header.to_owned() };
    let regex = RegexMatcher {
        regex: format!(r"{AUTH_SCHEME_REGEX}\C*"),
        engine_type: Some(EngineType::GoogleRe2(GoogleRe2 {})),
    };
    let value = StringMatcher { match_pattern: Some(MatchPattern::SafeRegex(regex)), ignore_case: false };
    let single = SinglePredicate {
        input: Some(MatcherExtension { name: "header".to_owned(), typed_config: Some(any(&input)) }),
        matcher: Some(single_predicate::Matcher::ValueMatch(value)),
    };
    Predicate { match_type: Some(MatchType::SinglePredicate(single)) }
}
