//! Client selectors as Envoy's rate limit actions, which local and global rate limits have in common.
//!
//! Envoy runs a list of actions on a request. Each yields one entry of the descriptor; if one yields none, the request
//! has no descriptor, and so is not counted.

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

/// The action that yields an entry.
pub(super) fn action(entry: &DescriptorEntry<'_>) -> Action {
    // Envoy expands command operators in the value.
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

/// The actions that give each client a descriptor of its own, unless it is exempt, each with the entry that matches it.
pub(super) fn each_client_except(exempt: &ClientNetworks) -> impl Iterator<Item = (Action, Entry)> {
    let is_limited = (!exempt.as_slice().is_empty()).then(|| {
        let entry = ConditionalEntry { key: "exempt".to_owned(), value: "false".to_owned() };
        (
            Entry { key: entry.key.clone(), value: entry.value.clone() },
            entry.if_client_in(exempt.as_slice(), true),
        )
    });
    // An empty value stands for any, with a bucket for each.
    let any_address = Entry { key: "remote_address".to_owned(), value: String::new() };
    let all = is_limited.into_iter().chain([(any_address, ActionSpecifier::RemoteAddress(RemoteAddress {}))]);
    all.map(|(entry, specifier)| (Action { action_specifier: Some(specifier) }, entry))
}

/// The action that gives all requests the same descriptor, with the entry that matches it.
pub(super) fn all_requests() -> (Action, Entry) {
    let yielded = ConditionalEntry { key: "requests".to_owned(), value: "all".to_owned() };
    let entry = Entry { key: yielded.key.clone(), value: yielded.value.clone() };
    (Action { action_specifier: Some(yielded.always()) }, entry)
}

/// The descriptor entry that an action yields if its condition holds. Each method builds the action for one condition.
struct ConditionalEntry {
    key: String,
    value: String,
}

impl ConditionalEntry {
    fn always(self) -> ActionSpecifier {
        ActionSpecifier::GenericKey(GenericKey {
            descriptor_key: self.key,
            descriptor_value: self.value,
            ..GenericKey::default()
        })
    }

    /// If a header matches or, with `invert`, if it is absent or does not match.
    fn if_header(self, condition: HeaderMatcher, invert: bool) -> ActionSpecifier {
        ActionSpecifier::HeaderValueMatch(HeaderValueMatch {
            descriptor_key: self.key,
            descriptor_value: self.value,
            expect_match: Some(boolean(!invert)),
            headers: vec![condition],
            ..HeaderValueMatch::default()
        })
    }

    fn if_query(self, name: &Arc<str>, expected: &Invertible<ValueMatch>) -> ActionSpecifier {
        let condition = QueryMatch { name: Arc::clone(name), value: expected.condition.clone() };
        if let Some(on_path) = query_on_path(&condition) {
            return self.if_header(on_path, expected.invert);
        }
        ActionSpecifier::QueryParameterValueMatch(QueryParameterValueMatch {
            descriptor_key: self.key,
            descriptor_value: self.value,
            expect_match: Some(boolean(!expected.invert)),
            query_parameters: vec![query_matcher(&condition)],
            ..QueryParameterValueMatch::default()
        })
    }

    fn if_any_method(self, methods: &[Invertible<Arc<str>>]) -> ActionSpecifier {
        let named = |invert: bool| -> BTreeSet<&str> {
            methods.iter().filter(|method| method.invert == invert).map(|method| &*method.condition).collect()
        };
        let (included, excluded) = (named(false), named(true));
        match excluded.first() {
            None => {
                let alternatives: Vec<String> = included.into_iter().map(regex_escape).collect();
                self.if_header(header_regex(":method", alternatives.join("|")), false)
            }
            Some(only) if excluded.len() == 1 && !included.contains(only) => {
                self.if_header(header(":method", exact(only)), true)
            }
            Some(_) => self.always(), // every method satisfies one of the conditions
        }
    }

    fn if_path(self, path: &Invertible<PathMatch>) -> ActionSpecifier {
        let expression = path_match_regex(&path.condition).unwrap_or_else(|| match &path.condition {
            // Its assertions cannot be rewritten, so it may also match into the query.
            PathMatch::Regex(pattern) => format!(r"(?:{})(?:\?.*)?", pattern.as_str()),
            PathMatch::Exact(_) | PathMatch::Prefix(_) | PathMatch::Call(_) => ".*".to_owned(),
        });
        self.if_header(header_regex(":path", expression), path.invert)
    }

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
