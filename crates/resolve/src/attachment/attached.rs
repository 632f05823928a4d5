//! The routes that listeners have taken.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{L4Route, Origin, Route, SharedList, SharedMap};

use super::{Reach, ReachOf};
use crate::engine::Engine;
use crate::memo::Query;
use crate::routes::ServedRoute;
use crate::tally::{Tally, Total};
use crate::view::View;

/// The routes of a listener, each sort in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attached {
    pub(crate) http: SharedList<Route>,
    pub(crate) grpc: SharedList<Route>,
    below: SharedMap<Origin, ServedRoute>,
    /// Those that are not accepted, and only refuse their traffic.
    invalid: SharedMap<Origin, ()>,
}

impl Attached {
    /// The routes of a sort below HTTP.
    pub(crate) fn below(&self, sort: impl Fn(&ServedRoute) -> Option<&Arc<L4Route>>) -> Vec<Arc<L4Route>> {
        self.below.values().filter_map(sort).cloned().collect()
    }

    fn len(&self) -> usize {
        self.http.len() + self.grpc.len() + self.below.len()
    }

    /// Has this version of a route, or none.
    fn set(&mut self, served: &ServedRoute, has: bool) {
        let (list, route) = match served {
            ServedRoute::Http(route) => (&mut self.http, route),
            ServedRoute::Grpc(route) => (&mut self.grpc, route),
            ServedRoute::L4(route) | ServedRoute::Tls { terminated: route, .. } => {
                return self.below.update(route.origin.clone(), |_| has.then(|| served.clone()));
            }
        };
        list.set(list.search(|other| other.origin.cmp(&route.origin)), has.then(|| Arc::clone(route)));
    }
}

/// The routes of a Gateway's or ListenerSet's own listeners, by the names of these.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RoutesOf {
    parent: ObjectKey,
}

impl Tally for RoutesOf {
    type Part = ReachOf;
    type Sum = BTreeMap<Arc<str>, Attached>;

    fn parents(&self) -> &[ObjectKey] {
        std::slice::from_ref(&self.parent)
    }

    fn part(route: ObjectKey) -> ReachOf {
        ReachOf { route }
    }

    fn object(part: &ReachOf) -> &ObjectKey {
        &part.route
    }

    fn kinds(engine: &Engine) -> Vec<Kind> {
        engine.capabilities.route_kinds.iter().copied().collect()
    }

    fn exchange(&self, sum: &mut Self::Sum, old: Option<&Reach>, new: Option<&Reach>) {
        let stays = |name| new.is_some_and(|new| new.listeners(&self.parent).any(|other| other == name));
        for (reach, has) in [(old, false), (new, true)] {
            let Some((reach, route)) = reach.zip(reach.and_then(Reach::served)) else {
                continue;
            };
            for name in reach.listeners(&self.parent).filter(|name| has || !stays(*name)) {
                let attached = sum.entry(Arc::clone(name)).or_default();
                attached.set(route, has);
                let is_invalid = has && !reach.is_accepted();
                if is_invalid || !attached.invalid.is_empty() {
                    attached.invalid.update(route.origin().clone(), |_| is_invalid.then_some(()));
                }
            }
        }
        sum.retain(|_, attached| attached.len() > 0);
    }
}

/// The routes of one listener, whether or not the listener itself is accepted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ListenerRoutes {
    pub(crate) owner: ObjectKey,
    pub(crate) name: Arc<str>,
}

impl Query for ListenerRoutes {
    type Value = Attached;

    fn compute(&self, view: &View<'_>) -> Attached {
        view.get(&Total(RoutesOf { parent: self.owner.clone() }))
            .sum
            .get(&self.name)
            .cloned()
            .unwrap_or_default()
    }
}

/// How many accepted routes [`ListenerRoutes`] has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RouteCount {
    pub(crate) owner: ObjectKey,
    pub(crate) name: Arc<str>,
}

impl Query for RouteCount {
    type Value = usize;

    fn compute(&self, view: &View<'_>) -> usize {
        let routes = view.get(&ListenerRoutes { owner: self.owner.clone(), name: Arc::clone(&self.name) });
        routes.len() - routes.invalid.len()
    }
}
