//! Requests with NTLM or Negotiate credentials, which authenticate a backend connection (RFC 4559 §6), get a connection
//! pool for their client connection alone.
//!
//! Envoy keys its pools by the hashable filter state that is shared with the upstream connection. Only these requests get
//! such state, so all others share one pool, and no cluster is duplicated.

use envoy_types::pb::envoy::config::core::v3::substitution_format_string::Format;
use envoy_types::pb::envoy::config::core::v3::{
    DataSource, SubstitutionFormatString, TypedExtensionConfig, data_source,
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

use crate::values::any;

const NAME: &str = "envoy.filters.http.set_filter_state/connection-auth";

/// Envoy joins repeated headers with commas. `\C` is any byte, so a value need not be UTF-8.
const CREDENTIALS: &str = r"(?i)(?:\C*,)?[ \t]*(?:ntlm|negotiate)\C*";

/// The filter. It has to follow all filters that may set credentials.
pub(super) fn filter() -> HttpFilter {
    let config = Config { on_request_headers: vec![pool_key()], ..Config::default() };
    let conditional = ExtensionWithMatcher {
        xds_matcher: Some(skip_without_credentials()),
        extension_config: Some(TypedExtensionConfig {
            name: NAME.to_owned(),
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

fn pool_key() -> FilterStateValue {
    let id = data_source::Specifier::InlineString("%CONNECTION_ID%".to_owned());
    let format = Format::TextFormatSource(DataSource { specifier: Some(id), ..DataSource::default() });
    FilterStateValue {
        key: Some(Key::ObjectKey("portcullis.client_connection".to_owned())),
        factory_key: "envoy.hashable_string".to_owned(),
        value: Some(Value::FormatString(SubstitutionFormatString {
            format: Some(format),
            ..Default::default()
        })),
        shared_with_upstream: SharedWithUpstream::Once.into(),
        ..FilterStateValue::default()
    }
}

fn skip_without_credentials() -> Matcher {
    let predicate = ["authorization", "proxy-authorization"].map(has_credentials).into();
    let either = Predicate { match_type: Some(MatchType::OrMatcher(PredicateList { predicate })) };
    let skip = MatcherExtension { name: "skip".to_owned(), typed_config: Some(any(&SkipFilter {})) };
    let neither = FieldMatcher {
        predicate: Some(Predicate { match_type: Some(MatchType::NotMatcher(Box::new(either))) }),
        on_match: Some(OnMatch { on_match: Some(on_match::OnMatch::Action(skip)), ..OnMatch::default() }),
    };
    let list = MatcherType::MatcherList(MatcherList { matchers: vec![neither] });
    Matcher { matcher_type: Some(list), ..Matcher::default() }
}

fn has_credentials(header: &str) -> Predicate {
    let input = HttpRequestHeaderMatchInput { header_name: header.to_owned() };
    let regex = RegexMatcher {
        regex: CREDENTIALS.to_owned(),
        engine_type: Some(EngineType::GoogleRe2(GoogleRe2 {})),
    };
    let value = StringMatcher { match_pattern: Some(MatchPattern::SafeRegex(regex)), ignore_case: false };
    let single = SinglePredicate {
        input: Some(MatcherExtension { name: header.to_owned(), typed_config: Some(any(&input)) }),
        matcher: Some(single_predicate::Matcher::ValueMatch(value)),
    };
    Predicate { match_type: Some(MatchType::SinglePredicate(single)) }
}
