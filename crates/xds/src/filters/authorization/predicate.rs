//! Constructors for the predicates of Envoy's generic matching API.

use std::net::Ipv6Addr;
use std::sync::Arc;

use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::dynamic_metadata_input::PathSegment;
use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::dynamic_metadata_input::path_segment::Segment;
use envoy_types::pb::envoy::extensions::matching::common_inputs::network::v3::{DynamicMetadataInput, SourceIpInput, SourcePortInput};
use envoy_types::pb::envoy::extensions::matching::input_matchers::ip::v3::Ip;
use envoy_types::pb::envoy::extensions::matching::input_matchers::metadata::v3::Metadata;
use envoy_types::pb::envoy::r#type::matcher::v3::{
    HttpRequestHeaderMatchInput, ListMatcher, ValueMatcher, list_matcher, value_matcher,
};
use envoy_types::pb::xds::core::v3::TypedExtensionConfig;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::single_predicate::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, PredicateList, SinglePredicate,
};
use envoy_types::pb::xds::r#type::matcher::v3::regex_matcher::{EngineType, GoogleRe2};
use envoy_types::pb::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::xds::r#type::matcher::v3::{RegexMatcher, StringMatcher};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use prost::Name;

use crate::values::{any, cidr_range, exact};

/// The networks that contain every address.
pub(crate) fn all_networks() -> [IpNet; 2] {
    [Ipv4Net::default().into(), Ipv6Net::default().into()]
}

/// True for every request. The matching API has no constant predicate, so this tests for any client address.
pub(crate) fn always() -> Predicate {
    client_in(&all_networks())
}

/// True if each predicate is. `None` if there are none.
pub(super) fn all(predicates: impl IntoIterator<Item = Predicate>) -> Option<Predicate> {
    combined(predicates.into_iter().collect(), MatchType::AndMatcher)
}

/// True if any predicate is. `None` if there are none.
pub(super) fn any_of(predicates: impl IntoIterator<Item = Predicate>) -> Option<Predicate> {
    combined(predicates.into_iter().collect(), MatchType::OrMatcher)
}

pub(crate) fn both(first: Predicate, second: Predicate) -> Predicate {
    Predicate { match_type: Some(MatchType::AndMatcher(PredicateList { predicate: vec![first, second] })) }
}

pub(crate) fn either(first: Predicate, second: Predicate) -> Predicate {
    Predicate { match_type: Some(MatchType::OrMatcher(PredicateList { predicate: vec![first, second] })) }
}

/// Joins predicates by `operator`. Envoy rejects a list of fewer than two, so a single predicate is returned as it is.
fn combined(mut predicates: Vec<Predicate>, operator: fn(PredicateList) -> MatchType) -> Option<Predicate> {
    if predicates.len() < 2 {
        return predicates.pop();
    }
    Some(Predicate { match_type: Some(operator(PredicateList { predicate: predicates })) })
}

pub(crate) fn negated(predicate: Predicate) -> Predicate {
    Predicate { match_type: Some(MatchType::NotMatcher(Box::new(predicate))) }
}

pub(crate) fn negated_if(invert: bool, predicate: Predicate) -> Predicate {
    if invert { negated(predicate) } else { predicate }
}

pub(crate) fn header_equals(name: &str, value: &str) -> Predicate {
    header(name, case_sensitive(MatchPattern::Exact(value.to_owned())))
}

pub(crate) fn header_equals_ignoring_case(name: &str, value: &str) -> Predicate {
    header(
        name,
        StringMatcher { match_pattern: Some(MatchPattern::Exact(value.to_owned())), ignore_case: true },
    )
}

pub(crate) fn header_starts_with(name: &str, prefix: &str) -> Predicate {
    header(name, case_sensitive(MatchPattern::Prefix(prefix.to_owned())))
}

/// True if the whole value of a header matches a regular expression.
pub(crate) fn header_matches(name: &str, regex: String) -> Predicate {
    let engine_type = Some(EngineType::GoogleRe2(GoogleRe2 {}));
    header(name, case_sensitive(MatchPattern::SafeRegex(RegexMatcher { regex, engine_type })))
}

/// True if the value of a request header passes `matcher`.
fn header(name: &str, matcher: StringMatcher) -> Predicate {
    let input = HttpRequestHeaderMatchInput { header_name: name.to_owned() };
    single(&input, Matcher::ValueMatch(matcher))
}

fn case_sensitive(pattern: MatchPattern) -> StringMatcher {
    StringMatcher { match_pattern: Some(pattern), ignore_case: false }
}

/// True if the client's address is in one of these networks. A trusted proxy may write an IPv4 address in its
/// IPv6-mapped form, which Envoy does not convert. So IPv4 networks are listed in that form too.
pub(crate) fn client_in(networks: &[IpNet]) -> Predicate {
    let mapped = networks.iter().filter_map(ipv6_mapped);
    let cidr_ranges = networks.iter().copied().chain(mapped).map(|network| cidr_range(&network)).collect();
    custom(&SourceIpInput {}, &Ip { cidr_ranges, stat_prefix: "authorization".to_owned() })
}

/// An IPv4 network as a part of `::ffff:0:0/96`. `None` for an IPv6 network.
fn ipv6_mapped(network: &IpNet) -> Option<IpNet> {
    let IpNet::V4(network) = network else { return None };
    let address: Ipv6Addr = network.addr().to_ipv6_mapped();
    Ipv6Net::new(address, network.prefix_len() + 96).ok().map(IpNet::V6)
}

pub(crate) fn client_port_is(port: u16) -> Predicate {
    single(&SourcePortInput {}, Matcher::ValueMatch(case_sensitive(MatchPattern::Exact(port.to_string()))))
}

/// True if the entry at `path` in the dynamic metadata is the string `text` or, with `is_list`, a list that contains
/// it.
pub(super) fn metadata_has<'k>(
    namespace: &str,
    path: impl Iterator<Item = &'k Arc<str>>,
    text: &str,
    is_list: bool,
) -> Predicate {
    let path = path.map(|key| PathSegment { segment: Some(Segment::Key(key.to_string())) }).collect();

    let mut value =
        ValueMatcher { match_pattern: Some(value_matcher::MatchPattern::StringMatch(exact(text))) };
    if is_list {
        let list = ListMatcher { match_pattern: Some(list_matcher::MatchPattern::OneOf(Box::new(value))) };
        value = ValueMatcher { match_pattern: Some(value_matcher::MatchPattern::ListMatch(Box::new(list))) };
    }

    let input = DynamicMetadataInput { filter: namespace.to_owned(), path };
    custom(&input, &Metadata { value: Some(value), invert: false })
}

/// A predicate that applies a `matcher` extension to an `input`.
pub(super) fn custom(input: &impl Name, matcher: &impl Name) -> Predicate {
    single(input, Matcher::CustomMatch(extension(matcher)))
}

fn single(input: &impl Name, matcher: Matcher) -> Predicate {
    let single = SinglePredicate { input: Some(extension(input)), matcher: Some(matcher) };
    Predicate { match_type: Some(MatchType::SinglePredicate(single)) }
}

/// The configuration of an input or matcher extension. Envoy finds the extension by its type, but requires a name.
fn extension<M: Name>(config: &M) -> TypedExtensionConfig {
    TypedExtensionConfig { name: M::NAME.to_owned(), typed_config: Some(any(config)) }
}
