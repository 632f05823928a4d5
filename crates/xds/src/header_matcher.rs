//! Matchers of Envoy's generic matching API that test one request header.

use envoy_types::pb::envoy::r#type::matcher::v3::HttpRequestHeaderMatchInput;
use envoy_types::pb::google::protobuf::Any;
use envoy_types::pb::xds::core::v3::TypedExtensionConfig;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, SinglePredicate, single_predicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType, OnMatch, on_match};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::xds::r#type::matcher::v3::{Matcher, StringMatcher};

use crate::values::any;

/// Selects `then` if a header has this value, ignoring case.
pub(crate) fn when_header(name: &str, value: &str, then: OnMatch) -> Matcher {
    let input = HttpRequestHeaderMatchInput { header_name: name.to_owned() };
    let value =
        StringMatcher { match_pattern: Some(MatchPattern::Exact(value.to_owned())), ignore_case: true };
    let single = SinglePredicate {
        input: Some(TypedExtensionConfig { name: name.to_owned(), typed_config: Some(any(&input)) }),
        matcher: Some(single_predicate::Matcher::ValueMatch(value)),
    };

    let predicate = Some(Predicate { match_type: Some(MatchType::SinglePredicate(single)) });
    let matchers = vec![FieldMatcher { predicate, on_match: Some(then) }];
    Matcher { matcher_type: Some(MatcherType::MatcherList(MatcherList { matchers })), on_no_match: None }
}

/// The result of a match that is an action with this configuration.
pub(crate) fn action(config: Any) -> OnMatch {
    let action = TypedExtensionConfig { name: "action".to_owned(), typed_config: Some(config) };
    OnMatch { on_match: Some(on_match::OnMatch::Action(action)), ..OnMatch::default() }
}
