//! Client selectors as rate limit descriptors, which local and global rate limits have in common.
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
use portcullis_model::{
    ClientSelector, HeaderName, Invertible, PathMatch, QueryMatch, SourceSelector, ValueSelector,
};

use crate::routes::matching::{
    header, header_name, header_regex, path_match_regex, query_matcher, query_on_path, regex_escape,
};
use crate::values::{boolean, exact, number, value_match};

/// The value of an entry whose condition holds.
const MATCHED: &str = "matched";
/// The key that Envoy gives to the client's address.
const REMOTE_ADDRESS: &str = "remote_address";

/// The descriptor of the requests that a selector selects.
#[derive(Default)]
pub(in crate::filters) struct Descriptor {
    /// Generate the entries from a request.
    pub(in crate::filters) actions: Vec<Action>,
    /// The entry that each action yields. An empty value stands for any, with a counter for each.
    pub(in crate::filters) entries: Vec<Entry>,
}

impl Descriptor {
    /// Its first entry is this key and value, which tell it from the descriptors of other rules.
    pub(in crate::filters) fn new(key: &str, value: &str, selector: &ClientSelector) -> Descriptor {
        let mut descriptor = Descriptor::default();
        let first = GenericKey {
            descriptor_key: key.to_owned(),
            descriptor_value: value.replace('%', "%%"),
            ..GenericKey::default()
        };
        descriptor.push(key.to_owned(), value, ActionSpecifier::GenericKey(first));
        selector.headers.iter().for_each(|(name, value)| descriptor.add_header(name, value));
        selector.query.iter().for_each(|(name, value)| descriptor.add_query(name, value));
        descriptor.add_methods(&selector.methods);
        selector.path.iter().for_each(|path| descriptor.add_path(path));
        selector.source.iter().for_each(|source| descriptor.add_source(source));
        descriptor
    }

    fn add_header(&mut self, name: &HeaderName, value: &ValueSelector) {
        match value {
            ValueSelector::Match(Invertible { condition, invert }) => {
                self.require(header(header_name(name), value_match(condition)), *invert);
            }
            ValueSelector::Distinct => {
                let action = RequestHeaders {
                    header_name: header_name(name).to_owned(),
                    descriptor_key: self.next_key(),
                    skip_if_absent: false,
                };
                self.push(self.next_key(), "", ActionSpecifier::RequestHeaders(action));
            }
        }
    }

    fn add_query(&mut self, name: &Arc<str>, value: &ValueSelector) {
        let ValueSelector::Match(Invertible { condition, invert }) = value else {
            let action = QueryParameters {
                query_parameter_name: name.to_string(),
                descriptor_key: self.next_key(),
                skip_if_absent: false,
            };
            return self.push(self.next_key(), "", ActionSpecifier::QueryParameters(action));
        };
        let condition = QueryMatch { name: Arc::clone(name), value: condition.clone() };
        if let Some(on_path) = query_on_path(&condition) {
            return self.require(on_path, *invert);
        }
        let action = QueryParameterValueMatch {
            descriptor_key: self.next_key(),
            descriptor_value: MATCHED.to_owned(),
            expect_match: Some(boolean(!invert)),
            query_parameters: vec![query_matcher(&condition)],
            ..QueryParameterValueMatch::default()
        };
        self.push(self.next_key(), MATCHED, ActionSpecifier::QueryParameterValueMatch(action));
    }

    /// Adds the disjunction of the conditions as one, so that all methods share a counter.
    fn add_methods(&mut self, methods: &[Invertible<Arc<str>>]) {
        let named = |invert: bool| -> BTreeSet<&str> {
            methods.iter().filter(|method| method.invert == invert).map(|method| &*method.condition).collect()
        };
        let (included, excluded) = (named(false), named(true));
        match excluded.first() {
            None if !included.is_empty() => {
                let alternatives: Vec<String> = included.into_iter().map(regex_escape).collect();
                self.require(header_regex(":method", alternatives.join("|")), false);
            }
            Some(only) if excluded.len() == 1 && !included.contains(only) => {
                self.require(header(":method", exact(only)), true);
            }
            None | Some(_) => {} // every method satisfies one of the conditions
        }
    }

    fn add_path(&mut self, path: &Invertible<PathMatch>) {
        let expression = path_match_regex(&path.condition).unwrap_or_else(|| match &path.condition {
            // Its assertions cannot be rewritten, so it may also match into the query.
            PathMatch::Regex(pattern) => format!(r"(?:{})(?:\?.*)?", pattern.as_str()),
            PathMatch::Exact(_) | PathMatch::Prefix(_) | PathMatch::Call(_) => ".*".to_owned(),
        });
        self.require(header_regex(":path", expression), path.invert);
    }

    fn add_source(&mut self, source: &SourceSelector) {
        let range = CidrRange {
            address_prefix: source.network.network().to_string(),
            prefix_len: Some(number(source.network.prefix_len().into())),
        };
        let action = RemoteAddressMatch {
            descriptor_key: self.next_key(),
            descriptor_value: MATCHED.to_owned(),
            address_matcher: Some(AddressMatcher { ranges: vec![range], invert_match: source.invert }),
            ..RemoteAddressMatch::default()
        };
        self.push(self.next_key(), MATCHED, ActionSpecifier::RemoteAddressMatch(action));
        if source.distinct {
            self.push(REMOTE_ADDRESS.to_owned(), "", ActionSpecifier::RemoteAddress(RemoteAddress {}));
        }
    }

    /// Requires that a header matches or, if `invert` is set, that it is absent or does not match.
    fn require(&mut self, condition: HeaderMatcher, invert: bool) {
        let action = HeaderValueMatch {
            descriptor_key: self.next_key(),
            descriptor_value: MATCHED.to_owned(),
            expect_match: Some(boolean(!invert)),
            headers: vec![condition],
            ..HeaderValueMatch::default()
        };
        self.push(self.next_key(), MATCHED, ActionSpecifier::HeaderValueMatch(action));
    }

    fn next_key(&self) -> String {
        format!("condition-{}", self.entries.len())
    }

    fn push(&mut self, key: String, value: &str, action: ActionSpecifier) {
        self.actions.push(Action { action_specifier: Some(action) });
        self.entries.push(Entry { key, value: value.to_owned() });
    }
}
