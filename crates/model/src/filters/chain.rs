//! The order in which filters run.
//!
//! As in Envoy, a request passes the filters one by one, and then the router, which sends it to a backend. Some of our
//! filters, such as header modifiers and rewrites, are applied by the router itself, and so always come last.
//!
//! By default, the other filters run in ascending order of their rank, a number in the table in `filters.rs`. Each entry
//! of `EnvoyProxy.spec.filterOrder` then moves one filter directly before or after another.
//!
//! `filterOrder` can also name an *implied filter*: one of Envoy's filters that is not a `Filter` in our model, but is
//! turned on by some other setting. Implied filters have ranks too, so that other filters can be moved next to them. But
//! most of them follow this order only if `filterOrder` names them. Each variant of `ImpliedFilter` says when it runs.

use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use crate::{Filter, FilterKind, Listener, ListenerFilters, Rule, WeightedBackend};

/// The default order of the filters that run before the router, which is the last step of every chain.
///
/// Source: `EnvoyProxy.spec.filterOrder` field documentation.
static DEFAULT_ORDER: LazyLock<[Slot; SLOT_COUNT]> = LazyLock::new(|| {
    let mut ranked_slots = Vec::with_capacity(SLOT_COUNT);
    for &kind in FilterKind::VARIANTS {
        if let Some(rank) = kind.rank() {
            ranked_slots.push((rank, Slot::Kind(kind)));
        }
    }
    for (rank, filter) in IMPLIED_RANKS {
        ranked_slots.push((rank, Slot::Implied(filter)));
    }
    ranked_slots.sort_by_key(|(rank, _)| *rank);

    // The initial value is only a placeholder: every element is overwritten.
    let mut order = [Slot::Implied(ImpliedFilter::HealthCheck); SLOT_COUNT];
    for (element, (_, slot)) in order.iter_mut().zip(ranked_slots) {
        *element = slot;
    }
    order
});

/// The ranks of the implied filters, on the same scale as the ranks in the table in `filters.rs`. A rank only sets the
/// position that `filterOrder` starts from. A filter that `filterOrder` does not name may run elsewhere: see
/// `ImpliedFilter`.
const IMPLIED_RANKS: [(u16, ImpliedFilter); 7] = [
    (20, ImpliedFilter::HealthCheck),
    (60, ImpliedFilter::HeaderMutation),
    (180, ImpliedFilter::GeoIp),
    (230, ImpliedFilter::GrpcWeb),
    (240, ImpliedFilter::GrpcStats),
    (270, ImpliedFilter::DynamicForwardProxy),
    (275, ImpliedFilter::AlternateProtocolsCache),
];

/// The number of filters that have a rank.
const SLOT_COUNT: usize = {
    let mut count = IMPLIED_RANKS.len();
    // A constant cannot use iterators.
    let mut kinds = FilterKind::VARIANTS;
    while let [kind, rest @ ..] = kinds {
        if kind.rank().is_some() {
            count += 1;
        }
        kinds = rest;
    }
    count
};

/// A filter that `filterOrder` can name, but that is not a [`Filter`] of a rule: other settings imply it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ImpliedFilter {
    /// Responds to a listener's health check path. Unless `filterOrder` names it, it runs before route matching.
    HealthCheck,
    /// Applies a listener's late response headers. Unless `filterOrder` names it, it is the last to see a response.
    HeaderMutation,
    /// Looks up the client's location for the authorization filter. It follows the order whether `filterOrder` names it
    /// or not, but never runs after authorization.
    GeoIp,
    /// Translates gRPC-Web. Unless `filterOrder` names it, it runs after the rule's filters.
    GrpcWeb,
    /// Counts gRPC calls. Unless `filterOrder` names it, it runs after the rule's filters.
    GrpcStats,
    /// Resolves the host for a dynamic resolver. Unless `filterOrder` names it, the router resolves the host.
    DynamicForwardProxy,
    /// Envoy's filter that remembers which backends advertise HTTP/3. Neither engine adds it to a rule's filters, even if
    /// `filterOrder` names it. It is listed so that other filters can be moved next to it.
    AlternateProtocolsCache,
}

impl ImpliedFilter {
    /// The filter's name in `EnvoyProxy.filterOrder`.
    #[must_use]
    pub const fn envoy_name(self) -> &'static str {
        match self {
            ImpliedFilter::HealthCheck => "envoy.filters.http.health_check",
            ImpliedFilter::HeaderMutation => "envoy.filters.http.header_mutation",
            ImpliedFilter::GeoIp => "envoy.filters.http.geoip",
            ImpliedFilter::GrpcWeb => "envoy.filters.http.grpc_web",
            ImpliedFilter::GrpcStats => "envoy.filters.http.grpc_stats",
            ImpliedFilter::DynamicForwardProxy => "envoy.filters.http.dynamic_forward_proxy",
            ImpliedFilter::AlternateProtocolsCache => "envoy.filters.http.alternate_protocols_cache",
        }
    }

    /// Whether one of `moves` names this filter, either as the filter to move or as the neighbour to move next to.
    ///
    /// A filter that is named, and turned on, runs among the filters of each rule, at its
    /// [`position`](FilterOrder::implied_position). For `GeoIp` and `AlternateProtocolsCache`, being named makes no such
    /// difference: see those variants.
    #[must_use]
    pub fn is_named_in(self, moves: &[FilterMove]) -> bool {
        let name = self.envoy_name();
        moves.iter().any(|entry| &*entry.filter == name || entry.place.neighbour() == name)
    }
}

/// An element of a `FilterOrder`. It stands for all filters of one kind, or for an implied filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Slot {
    Kind(FilterKind),
    Implied(ImpliedFilter),
}

impl Slot {
    fn envoy_name(self) -> Option<&'static str> {
        match self {
            Slot::Kind(kind) => kind.envoy_name(),
            Slot::Implied(filter) => Some(filter.envoy_name()),
        }
    }
}

/// The filters that a request passes, in order. The response passes them in reverse, except as noted on `backend`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterChain<'m> {
    /// The listener's filters, which run before route matching.
    pub listener: &'m ListenerFilters,
    /// The rule's filters, ending with those that the router applies.
    pub rule: Vec<&'m Filter>,
    /// The selected backend's filters, which the router applies. It applies them after those of the rule, on the response
    /// as well as on the request.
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
            backend: backend.map_or_default(|backend| order.sort(&backend.filters)),
        }
    }

    /// Whether the listener's options enable an implied filter for all its requests.
    #[must_use]
    pub fn implies(&self, filter: ImpliedFilter) -> bool {
        match filter {
            ImpliedFilter::HealthCheck => self.client.health_check_path.is_some(),
            ImpliedFilter::HeaderMutation => !self.client.headers.late_response.is_empty(),
            ImpliedFilter::GrpcWeb => self.client.grpc_web,
            ImpliedFilter::GrpcStats => self.tuning.statistics.calls,
            // No option of a listener turns these on.
            ImpliedFilter::GeoIp
            | ImpliedFilter::DynamicForwardProxy
            | ImpliedFilter::AlternateProtocolsCache => false,
        }
    }

    /// Whether the listener [`implies`](Listener::implies) this filter, and `filterOrder` names it. The filter then runs
    /// among the filters of each rule, rather than before or after all of them.
    #[must_use]
    pub fn moves(&self, filter: ImpliedFilter) -> bool {
        filter.is_named_in(&self.tuning.filter_order) && self.implies(filter)
    }

    /// The implied filters that the listener [`moves`](Listener::moves), in no particular order.
    pub fn moved_filters(&self) -> impl Iterator<Item = ImpliedFilter> {
        use ImpliedFilter::{GrpcStats, GrpcWeb, HeaderMutation, HealthCheck};
        [HealthCheck, HeaderMutation, GrpcWeb, GrpcStats].into_iter().filter(|filter| self.moves(*filter))
    }
}

/// The order of filter kinds: Envoy Gateway's default, as changed by `EnvoyProxy.filterOrder`.
///
/// Header modifiers, rewrites, redirects and mirrors are not in this order, because the router applies them. The router
/// cannot be moved, so they always follow authorization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FilterOrder([Slot; SLOT_COUNT]);

impl Default for FilterOrder {
    fn default() -> FilterOrder {
        FilterOrder(*DEFAULT_ORDER)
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

    /// Moves one filter beside its new neighbour. Does nothing if either name is unknown.
    fn apply(&mut self, filter_move: &FilterMove) {
        let Some(filter_index) = self.index_by_name(&filter_move.filter) else { return };
        let Some(neighbour) = self.index_by_name(filter_move.place.neighbour()) else { return };

        // The filter belongs in the gap just before index `gap`. Rotating the slots between the filter and that gap
        // takes it there, and shifts the others by one.
        let gap = match filter_move.place {
            FilterPlace::Before(_) => neighbour,
            FilterPlace::After(_) => neighbour + 1,
        };
        if filter_index < neighbour {
            self.0.get_mut(filter_index..gap).unwrap_or_default().rotate_left(1);
        } else if filter_index > neighbour {
            self.0.get_mut(gap..=filter_index).unwrap_or_default().rotate_right(1);
        }
    }

    fn index_by_name(&self, envoy_name: &str) -> Option<usize> {
        self.0.iter().position(|slot| slot.envoy_name() == Some(envoy_name))
    }

    /// The kinds that run before the router, in order.
    #[must_use]
    pub fn kinds(&self) -> Vec<FilterKind> {
        let kind = |slot: &Slot| match slot {
            Slot::Kind(kind) => Some(*kind),
            Slot::Implied(_) => None,
        };
        self.0.iter().filter_map(kind).collect()
    }

    /// The position of a kind: its index in this order. All kinds that the router applies share the last position.
    #[must_use]
    pub fn position(&self, kind: FilterKind) -> usize {
        self.index(Slot::Kind(kind))
    }

    /// The position of a filter, which is that of its kind. The exception is a dynamic module that responds by itself.
    /// It replaces the router, and so has the last position.
    #[must_use]
    pub fn filter_position(&self, filter: &Filter) -> usize {
        match filter {
            Filter::DynamicModule(module) if module.is_terminal => self.0.len(),
            _ => self.position(filter.kind()),
        }
    }

    /// The position of an implied filter, which is comparable with that of a kind.
    #[must_use]
    pub fn implied_position(&self, filter: ImpliedFilter) -> usize {
        let position = self.index(Slot::Implied(filter));
        match filter {
            // Authorization reads the location, so the lookup cannot be moved behind it.
            ImpliedFilter::GeoIp => position.min(self.position(FilterKind::Authorization)),
            _ => position,
        }
    }

    /// The index of a slot. A kind that the router applies is not in the order, and gets the index after all others.
    fn index(&self, slot: Slot) -> usize {
        self.0.iter().position(|other| *other == slot).unwrap_or(self.0.len())
    }

    /// The filters in the order in which they run. Filters with the same position keep their written order.
    #[must_use]
    pub fn sort<'m>(&self, filters: &'m [Filter]) -> Vec<&'m Filter> {
        let mut sorted: Vec<&Filter> = filters.iter().collect();
        sorted.sort_by_key(|filter| self.filter_position(filter));
        sorted
    }
}

/// An entry of `filterOrder`. It has no effect if it names a filter that this release does not know.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FilterMove {
    /// The filter, by Envoy's name for its kind.
    pub filter: Arc<str>,
    /// The filter's new position.
    pub place: FilterPlace,
}

/// A position in the chain, relative to another filter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum FilterPlace {
    /// Right before the first filter of the kind with this name.
    Before(Arc<str>),
    /// Right after the last filter of the kind with this name.
    After(Arc<str>),
}

impl FilterPlace {
    /// The name of the filter that the position is relative to.
    fn neighbour(&self) -> &str {
        let (FilterPlace::Before(name) | FilterPlace::After(name)) = self;
        name
    }
}

#[cfg(test)]
mod tests {
    use super::FilterKind::{Auth, Compression, Cors};
    use super::*;

    fn moves(moves: &[(&str, &str, &str)]) -> Vec<FilterMove> {
        let name = |short: &str| Arc::from(format!("envoy.filters.http.{short}"));
        let moves = moves.iter().map(|(filter, place, anchor)| FilterMove {
            filter: name(filter),
            place: match *place {
                "before" => FilterPlace::Before(name(anchor)),
                _ => FilterPlace::After(name(anchor)),
            },
        });
        moves.collect()
    }

    /// The order of three filters after these moves.
    fn order(entries: &[(&str, &str, &str)]) -> Vec<FilterKind> {
        let mut kinds = FilterOrder::new(&moves(entries)).kinds();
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
    fn a_move_that_names_an_unknown_filter_has_no_effect() {
        for ignored in [("cors", "after", "tap"), ("tap", "before", "cors"), ("cors", "after", "cors")] {
            assert_eq!(order(&[ignored]), [Cors, Auth, Compression]);
        }
    }

    #[test]
    fn a_filter_can_be_moved_next_to_an_implied_one() {
        assert_eq!(order(&[("cors", "after", "grpc_web")]), [Auth, Cors, Compression]);
        assert_eq!(order(&[("compressor", "before", "health_check")]), [Compression, Cors, Auth]);
        let entries = moves(&[("grpc_web", "before", "health_check")]);
        let filters = [ImpliedFilter::GrpcWeb, ImpliedFilter::HealthCheck, ImpliedFilter::GrpcStats];
        assert_eq!(filters.map(|filter| filter.is_named_in(&entries)), [true, true, false]);
        assert_eq!(filters.map(|filter| FilterOrder::new(&entries).implied_position(filter)), [2, 3, 30]);
    }

    #[test]
    fn implied_filters_have_the_default_positions_of_envoy_gateway() {
        let positions = IMPLIED_RANKS.map(|(_, filter)| FilterOrder::default().implied_position(filter));
        assert_eq!(positions, [2, 6, 23, 28, 30, 33, 34]);
    }

    #[test]
    fn the_location_is_never_looked_up_after_authorization() {
        let order = FilterOrder::new(&moves(&[("rbac", "before", "fault")]));
        assert_eq!(order.implied_position(ImpliedFilter::GeoIp), order.position(FilterKind::Authorization));
    }

    #[test]
    fn every_kind_outside_the_router_has_a_default_position() {
        for &kind in FilterKind::VARIANTS {
            assert_eq!(DEFAULT_ORDER.contains(&Slot::Kind(kind)), kind.envoy_name().is_some(), "{kind}");
        }
    }
}
