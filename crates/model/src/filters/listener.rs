//! Listener filters, which run before route matching.

use std::slice;

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, ExternalAuth, Failure};

/// Filters that run on every request of a listener, even one that matches no rule. Rules are then matched once, on
/// the modified request.
///
/// Source: `Gateway.spec.listeners.filters.requests`, GEP-5224.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ListenerFilters {
    /// Sends a check request to each of these ExternalAuth services, in order. The first denial ends the request.
    /// May be empty.
    Ask(Vec<ExternalAuth>),
    /// One of the filters cannot run, so every request fails with this error rather than pass unfiltered.
    Fail(Failure),
}

impl ListenerFilters {
    /// Whether there are no filters.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        matches!(self, ListenerFilters::Ask(auth_filters) if auth_filters.is_empty())
    }

    /// The clusters that the filters send requests to.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        let auth_filters = match self {
            ListenerFilters::Ask(auth_filters) => auth_filters.iter(),
            ListenerFilters::Fail(_) => slice::Iter::default(),
        };
        auth_filters.map(|auth| &auth.cluster)
    }
}

impl Default for ListenerFilters {
    fn default() -> ListenerFilters {
        ListenerFilters::Ask(Vec::new())
    }
}
