//! The descriptors of rate limit rules.
//!
//! A *descriptor* is the list of keys and values that names a counter in Envoy's rate limit service. Three parties must
//! agree on descriptors: the native proxy, Envoy, and the service itself. All three get them from
//! [`ClientSelector::descriptor`], so that both engines use the same counters.

use std::sync::Arc;

use super::{ClientSelector, GlobalRateLimitRule, Invertible, SourceSelector, ValueSelector};
use crate::{HeaderName, ListenerId, PathMatch, RuleId};

/// The domain of all descriptors in the rate limit service.
pub const RATE_LIMIT_DOMAIN: &str = "portcullis";

/// One entry of a rule's descriptor. A request counts against the rule only if it yields a value for every entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescriptorEntry<'r> {
    /// The entry's key.
    pub key: String,
    /// What the entry is derived from.
    pub source: EntrySource<'r>,
}

/// What a [`DescriptorEntry`] is derived from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntrySource<'r> {
    /// The rule's name, which keeps its counters apart from those of other rules with the same conditions.
    Name(&'r str),
    /// A condition on a header.
    Header(&'r HeaderName, &'r ValueSelector),
    /// A condition on a query parameter.
    Query(&'r Arc<str>, &'r ValueSelector),
    /// The conditions on the method. They are one entry, so that all methods share a counter.
    Methods(&'r [Invertible<Arc<str>>]),
    /// The condition on the path.
    Path(&'r Invertible<PathMatch>),
    /// The condition on the client's address.
    Network(&'r SourceSelector),
    /// The client's address.
    ClientAddress,
}

impl<'r> DescriptorEntry<'r> {
    /// The entry at `index` of a descriptor. The index makes the keys of conditions unique.
    fn new(index: usize, source: EntrySource<'r>) -> DescriptorEntry<'r> {
        let key = match source {
            EntrySource::Name(_) => "rule".to_owned(),
            EntrySource::ClientAddress => "remote_address".to_owned(), // Envoy allows no other key
            _ => format!("condition-{index}"),
        };
        DescriptorEntry { key, source }
    }

    /// The entry's fixed value. `None` if the value is taken from the request, with a counter for each value.
    #[must_use]
    pub fn value(&self) -> Option<&'r str> {
        match self.source {
            EntrySource::Name(name) => Some(name),
            EntrySource::Header(_, ValueSelector::Distinct)
            | EntrySource::Query(_, ValueSelector::Distinct)
            | EntrySource::ClientAddress => None,
            // Any fixed value would do. It only shows that the condition holds.
            EntrySource::Header(_, ValueSelector::Match(_))
            | EntrySource::Query(_, ValueSelector::Match(_))
            | EntrySource::Methods(_)
            | EntrySource::Path(_)
            | EntrySource::Network(_) => Some("matched"),
        }
    }
}

impl ClientSelector {
    /// The descriptor of the rule that has this selector and `name`. Its entries are the name, then headers, query
    /// parameters, methods, path and address.
    #[must_use]
    pub fn descriptor<'r>(&'r self, name: &'r str) -> Vec<DescriptorEntry<'r>> {
        let mut sources = vec![EntrySource::Name(name)];
        sources.extend(self.headers.iter().map(|(header, selector)| EntrySource::Header(header, selector)));
        sources
            .extend(self.query.iter().map(|(parameter, selector)| EntrySource::Query(parameter, selector)));
        if !self.methods.is_empty() {
            sources.push(EntrySource::Methods(&self.methods));
        }
        if let Some(path) = &self.path {
            sources.push(EntrySource::Path(path));
        }
        if let Some(source_selector) = &self.source {
            sources.push(EntrySource::Network(source_selector));
            if source_selector.distinct {
                sources.push(EntrySource::ClientAddress);
            }
        }

        sources.into_iter().enumerate().map(|(index, source)| DescriptorEntry::new(index, source)).collect()
    }
}

impl GlobalRateLimitRule {
    /// The name to put in this rule's descriptor, for the requests of one listener and route rule. Requests with the
    /// same name share counters. A `shared` rate limit rule has the same name everywhere, so all routes count together.
    #[must_use]
    pub fn counter_name(&self, listener: &ListenerId, route_rule: Option<&RuleId>) -> String {
        let base = format!("{}/{}", self.limit.policy, self.limit.index);
        if self.shared {
            return base;
        }

        // One listener that a Gateway declares may have several copies in the model. They all share the same counters.
        let listener = listener.declared();
        match route_rule {
            // Prefer the route rule's name to its index, so that it keeps its counters when a rule is inserted before it.
            Some(RuleId { route, name: Some(name), .. }) => format!("{base}/{listener}/{route}/name/{name}"),
            Some(RuleId { route, index, .. }) => format!("{base}/{listener}/{route}/{index}"),
            None => format!("{base}/{listener}"),
        }
    }
}
