//! Translates the selectors of rate limits, which say which requests count together, into Envoy's rate limit actions.
//! Local and global rate limits both use them.
//!
//! Envoy runs a list of *actions* on a request. Each action yields one key-value *entry*, and together the entries form
//! the request's *descriptor*, which identifies its counter. If any action yields no entry, the request has no
//! descriptor, and so is not counted.

use std::collections::BTreeSet;
use std::sync::Arc;

use envoy_types::pb::envoy::config::route::v3::HeaderMatcher;
use envoy_types::pb::envoy::config::route::v3::rate_limit::Action;
use envoy_types::pb::envoy::config::route::v3::rate_limit::action::{
    ActionSpecifier, GenericKey, HeaderValueMatch, QueryParameterValueMatch, QueryParameters, RemoteAddress,
    RemoteAddressMatch, RequestHeaders,
};
use envoy_types::pb::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::Entry;
use envoy_types::pb::envoy::r#type::matcher::v3::AddressMatcher;
use envoy_types::pb::xds::core::v3::CidrRange;
use ipnet::IpNet;
use portcullis_model::{
    ClientNetworks, DescriptorEntry, EntrySource, Invertible, PathMatch, QueryMatch, ValueMatch,
    ValueSelector,
};

use crate::routes::matching::{
    header, header_name, header_regex, path_match_regex, query_matcher, query_on_path, regex_escape,
};
use crate::values::{boolean, exact, number, value_match};

/// The action that yields a descriptor entry for the requests that meet the entry's condition.
pub(super) fn action(entry: &DescriptorEntry<'_>) -> Action {
    // Envoy expands command operators in the value, so `%` is escaped.
    let yielded = ConditionalEntry {
        key: entry.key.clone(),
        value: entry.value().unwrap_or_default().replace('%', "%%"),
    };

    let specifier = match entry.source {
        EntrySource::Name(_) => yielded.always(),
        EntrySource::Header(name, ValueSelector::Match(Invertible { condition, invert })) => {
            yielded.if_header(header(header_name(name), value_match(condition)), *invert)
        }
        EntrySource::Header(name, ValueSelector::Distinct) => {
            ActionSpecifier::RequestHeaders(RequestHeaders {
                header_name: header_name(name).to_owned(),
                descriptor_key: yielded.key,
                skip_if_absent: false,
            })
        }
        EntrySource::Query(name, ValueSelector::Match(expected)) => yielded.if_query(name, expected),
        EntrySource::Query(name, ValueSelector::Distinct) => {
            ActionSpecifier::QueryParameters(QueryParameters {
                query_parameter_name: name.to_string(),
                descriptor_key: yielded.key,
                skip_if_absent: false,
            })
        }
        EntrySource::Methods(methods) => yielded.if_any_method(methods),
        EntrySource::Path(path) => yielded.if_path(path),
        EntrySource::Network(source) => yielded.if_client_in(&[source.network], source.invert),
        EntrySource::ClientAddress => ActionSpecifier::RemoteAddress(RemoteAddress {}),
    };
    Action { action_specifier: Some(specifier) }
}

/// The actions that give each client a descriptor of its own, unless it is `exempt`. Each action comes with the entry
/// that a bucket must list to match it.
pub(super) fn each_client_except(exempt: &ClientNetworks) -> Vec<(Action, Entry)> {
    let mut parts = Vec::new();
    if !exempt.as_slice().is_empty() {
        let not_exempt = ConditionalEntry { key: "exempt".to_owned(), value: "false".to_owned() };
        let entry = not_exempt.to_entry();
        let invert = true;
        parts.push((
            Action { action_specifier: Some(not_exempt.if_client_in(exempt.as_slice(), invert)) },
            entry,
        ));
    }

    // To Envoy, an empty value is a wildcard: each distinct address gets a bucket of its own.
    let any_address = Entry { key: "remote_address".to_owned(), value: String::new() };
    parts.push((
        Action { action_specifier: Some(ActionSpecifier::RemoteAddress(RemoteAddress {})) },
        any_address,
    ));
    parts
}

/// The action that gives all requests the same descriptor, with the entry that matches it.
pub(super) fn all_requests() -> (Action, Entry) {
    let yielded = ConditionalEntry { key: "requests".to_owned(), value: "all".to_owned() };
    let entry = yielded.to_entry();
    (Action { action_specifier: Some(yielded.always()) }, entry)
}

/// The descriptor entry that an action yields if its condition holds. Each method builds the action for one condition.
struct ConditionalEntry {
    key: String,
    value: String,
}

impl ConditionalEntry {
    /// The entry as a bucket lists it.
    fn to_entry(&self) -> Entry {
        Entry { key: self.key.clone(), value: self.value.clone() }
    }

    fn always(self) -> ActionSpecifier {
        ActionSpecifier::GenericKey(GenericKey {
            descriptor_key: self.key,
            descriptor_value: self.value,
            ..GenericKey::default()
        })
    }

    /// Yields the entry if a header matches or, with `invert`, if it is absent or does not match.
    fn if_header(self, condition: HeaderMatcher, invert: bool) -> ActionSpecifier {
        ActionSpecifier::HeaderValueMatch(HeaderValueMatch {
            descriptor_key: self.key,
            descriptor_value: self.value,
            expect_match: Some(boolean(!invert)),
            headers: vec![condition],
            ..HeaderValueMatch::default()
        })
    }

    /// Yields the entry if a query parameter has the expected value. Where `query_on_path` has a matcher on `:path` for the
    /// condition, that is used instead of Envoy's query matcher, as it is in route matches.
    fn if_query(self, name: &Arc<str>, expected: &Invertible<ValueMatch>) -> ActionSpecifier {
        let condition = QueryMatch { name: Arc::clone(name), value: expected.condition.clone() };
        if let Some(path_header_matcher) = query_on_path(&condition) {
            return self.if_header(path_header_matcher, expected.invert);
        }
        ActionSpecifier::QueryParameterValueMatch(QueryParameterValueMatch {
            descriptor_key: self.key,
            descriptor_value: self.value,
            expect_match: Some(boolean(!expected.invert)),
            query_parameters: vec![query_matcher(&condition)],
            ..QueryParameterValueMatch::default()
        })
    }

    /// Yields the entry if the method meets any of these conditions, each of which requires or excludes one method.
    fn if_any_method(self, methods: &[Invertible<Arc<str>>]) -> ActionSpecifier {
        let mut included: BTreeSet<&str> = BTreeSet::new();
        let mut excluded: BTreeSet<&str> = BTreeSet::new();
        for method in methods {
            let set = if method.invert { &mut excluded } else { &mut included };
            set.insert(&method.condition);
        }

        let invert = !excluded.is_empty();
        match excluded.first() {
            None => {
                let alternatives: Vec<String> = included.into_iter().map(regex_escape).collect();
                self.if_header(header_regex(":method", alternatives.join("|")), invert)
            }
            // Only one method is excluded, and it is not also included. "Not A or B" is the same as "not A".
            Some(only) if excluded.len() == 1 && !included.contains(only) => {
                self.if_header(header(":method", exact(only)), invert)
            }
            // "Not A or not B", and "not A or A", hold for every method.
            Some(_) => self.always(),
        }
    }

    /// Yields the entry if the path, without its query, meets a condition.
    fn if_path(self, path: &Invertible<PathMatch>) -> ActionSpecifier {
        let expression = match (path_match_regex(&path.condition), &path.condition) {
            (Some(expression), _) => expression,
            // `:path` includes the query. This pattern has assertions, such as `$`, that cannot be rewritten to stop at the
            // query. So it is used as it is, and may also match a part of the query.
            (None, PathMatch::Regex(pattern)) => format!(r"(?:{})(?:\?.*)?", pattern.as_str()),
            (None, PathMatch::Exact(_) | PathMatch::Prefix(_) | PathMatch::Call(_)) => ".*".to_owned(),
        };
        self.if_header(header_regex(":path", expression), path.invert)
    }

    /// Yields the entry if the client is in one of these networks or, with `invert_match`, in none.
    fn if_client_in(self, networks: &[IpNet], invert_match: bool) -> ActionSpecifier {
        let range = |network: &IpNet| CidrRange {
            address_prefix: network.network().to_string(),
            prefix_len: Some(number(network.prefix_len().into())),
        };
        ActionSpecifier::RemoteAddressMatch(RemoteAddressMatch {
            descriptor_key: self.key,
            descriptor_value: self.value,
            address_matcher: Some(AddressMatcher {
                ranges: networks.iter().map(range).collect(),
                invert_match,
            }),
            ..RemoteAddressMatch::default()
        })
    }
}
