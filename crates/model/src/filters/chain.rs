//! The order in which filters run.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Filter, FilterKind, Listener, ListenerFilters, Rule, WeightedBackend};

/// The default order of the filters that run before the router, which is the last step of every chain.
///
/// Source: `EnvoyProxy.spec.filterOrder` field documentation.
const DEFAULT_ORDER: [FilterKind; 21] = [
    FilterKind::ResponseOverride,
    FilterKind::Fault,
    FilterKind::Cors,
    FilterKind::Csrf,
    FilterKind::Auth,
    FilterKind::ApiKeyAuth,
    FilterKind::BasicAuth,
    FilterKind::Oidc,
    FilterKind::Jwt,
    FilterKind::Session,
    FilterKind::RequestBuffer,
    FilterKind::Lua,
    FilterKind::ExtProc,
    FilterKind::Wasm,
    FilterKind::DynamicModule,
    FilterKind::Authorization,
    FilterKind::LocalRateLimit,
    FilterKind::GlobalRateLimit,
    FilterKind::BandwidthLimit,
    FilterKind::Credential,
    FilterKind::Compression,
];

/// The filters that a request passes, in order. The response passes them in reverse.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterChain<'m> {
    /// The listener's filters, which run before route matching.
    pub listener: &'m ListenerFilters,
    /// The rule's filters, ending with those of the router's step.
    pub rule: Vec<&'m Filter>,
    /// The selected backend's filters. They belong to the router's step, where they follow the rule's in both directions.
    pub backend: Vec<&'m Filter>,
}

impl Listener {
    /// The filter chain of requests that match `rule` on this listener and are sent to `backend`.
    #[must_use]
    pub fn filter_chain<'m>(
        &'m self,
        rule: &'m Rule,
        backend: Option<&'m WeightedBackend>,
    ) -> FilterChain<'m> {
        // `tuning` holds the listener's `ListenerOptions`.
        let order = FilterOrder::new(&self.tuning.filter_order);
        FilterChain {
            listener: &self.filters,
            rule: order.sort(&rule.filters),
            backend: backend.map(|backend| order.sort(&backend.filters)).unwrap_or_default(),
        }
    }
}

/// The order of filter kinds: Envoy Gateway's default, as changed by `EnvoyProxy.filterOrder`.
///
/// Header modifiers, rewrites, redirects and mirrors are the router's step. It cannot be moved, so it always follows authorization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FilterOrder([FilterKind; DEFAULT_ORDER.len()]);

impl Default for FilterOrder {
    fn default() -> FilterOrder {
        FilterOrder(DEFAULT_ORDER)
    }
}

impl FilterOrder {
    /// The default order after these moves, applied one by one.
    #[must_use]
    pub fn new(moves: &[FilterMove]) -> FilterOrder {
        let mut order = FilterOrder::default();
        for filter_move in moves {
            order.apply(filter_move);
        }
        order
    }

    fn apply(&mut self, filter_move: &FilterMove) {
        let (FilterPlace::Before(anchor) | FilterPlace::After(anchor)) = &filter_move.place;
        let index = |name: &str| self.0.iter().position(|kind| kind.envoy_name() == Some(name));
        let (Some(from), Some(anchor)) = (index(&filter_move.filter), index(anchor)) else { return };
        let after = usize::from(matches!(filter_move.place, FilterPlace::After(_)));
        if from < anchor {
            self.0.get_mut(from..anchor + after).unwrap_or_default().rotate_left(1);
        } else if from > anchor {
            self.0.get_mut(anchor + after..=from).unwrap_or_default().rotate_right(1);
        }
    }

    /// The kinds that run before the router's step, in order.
    #[must_use]
    pub fn kinds(&self) -> &[FilterKind] {
        &self.0
    }

    /// The position of a kind in the chain. All kinds of the router's step share the last one.
    #[must_use]
    pub fn position(&self, kind: FilterKind) -> usize {
        self.0.iter().position(|other| *other == kind).unwrap_or(self.0.len())
    }

    /// The filters in the order in which they run. Filters with the same position keep their written order.
    #[must_use]
    pub fn sort<'m>(&self, filters: &'m [Filter]) -> Vec<&'m Filter> {
        let mut sorted: Vec<&Filter> = filters.iter().collect();
        sorted.sort_by_key(|filter| self.position(filter.kind()));
        sorted
    }
}

/// An entry of `filterOrder`. It has no effect if it names a filter that is not in the chain.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FilterMove {
    /// The filter, by Envoy's name for its kind.
    pub filter: Arc<str>,
    /// Its new position.
    pub place: FilterPlace,
}

/// A position in the chain, relative to another filter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum FilterPlace {
    /// Right before the first of this kind.
    Before(Arc<str>),
    /// Right after the last of this kind.
    After(Arc<str>),
}

#[cfg(test)]
mod tests {
    use super::FilterKind::{Auth, Compression, Cors};
    use super::*;

    /// The order of three filters after these moves.
    fn order(moves: &[(&str, &str, &str)]) -> Vec<FilterKind> {
        let name = |short: &str| Arc::from(format!("envoy.filters.http.{short}"));
        let moves = moves.iter().map(|(filter, place, anchor)| FilterMove {
            filter: name(filter),
            place: match *place {
                "before" => FilterPlace::Before(name(anchor)),
                _ => FilterPlace::After(name(anchor)),
            },
        });
        let mut kinds = FilterOrder::new(&moves.collect::<Vec<_>>()).kinds().to_vec();
        kinds.retain(|kind| [Cors, Auth, Compression].contains(kind));
        kinds
    }

    #[test]
    fn moves_apply_one_by_one() {
        assert_eq!(order(&[]), [Cors, Auth, Compression]);
        assert_eq!(order(&[("cors", "before", "ext_authz")]), [Cors, Auth, Compression]);
        assert_eq!(order(&[("cors", "before", "compressor")]), [Auth, Cors, Compression]);
        assert_eq!(order(&[("cors", "after", "compressor")]), [Auth, Compression, Cors]);
        assert_eq!(order(&[("compressor", "before", "cors")]), [Compression, Cors, Auth]);
        assert_eq!(order(&[("compressor", "after", "cors")]), [Cors, Compression, Auth]);
        let both = [("compressor", "before", "cors"), ("ext_authz", "before", "compressor")];
        assert_eq!(order(&both), [Auth, Compression, Cors]);
    }

    #[test]
    fn a_move_that_names_an_absent_filter_has_no_effect() {
        for ignored in [("cors", "after", "other"), ("other", "before", "cors"), ("cors", "after", "cors")] {
            assert_eq!(order(&[ignored]), [Cors, Auth, Compression]);
        }
    }

    #[test]
    fn every_kind_outside_the_router_has_a_default_position() {
        for kind in FilterKind::ALL {
            assert_eq!(DEFAULT_ORDER.contains(&kind), kind.envoy_name().is_some(), "{kind}");
        }
    }
}
