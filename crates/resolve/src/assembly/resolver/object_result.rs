//! The top-level memoized query for an object: its status, its diagnostics and the clusters that it uses.
//!
//! One query computes all three. Each query's result is cached separately, so each additional query would cost about
//! 200 bytes of memory per route.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::Cluster;
use portcullis_store::Store;

use super::listener_clusters::ListenerClusters;
use crate::assembly::attached_routes;
use crate::assembly::route_overlaps::Losses;
use crate::assembly::status::{admitted_outcome, rejected_outcome};
use crate::base::memo::Query;
use crate::base::outcome::Outcome;
use crate::base::route_kinds::RouteKind;
use crate::base::status_size;
use crate::base::view::View;

/// Whether an object has passed admission: the validation that the store does before it takes an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Admission {
    /// The store has the object.
    Admitted,
    /// The object was invalid. The store does not have it, but has a record of why it was rejected.
    Rejected,
}

impl Admission {
    /// The admission of an object. `None` if the store has neither the object nor a rejection of it.
    pub(super) fn in_store(store: &Store, key: &ObjectKey) -> Option<Admission> {
        if store.get(key).is_some() {
            Some(Admission::Admitted)
        } else if store.admission_error(key).is_some() {
            Some(Admission::Rejected)
        } else {
            None
        }
    }
}

/// Whether objects of a kind get a status or diagnostics.
pub(super) fn is_reported(kind: Kind) -> bool {
    kind.has_rules() || PARENT_KINDS.contains(&kind) || OTHER_KINDS.contains(&kind)
}

/// The kinds that are [reported](is_reported), in the order in which they are first resolved.
pub(super) fn reported_kinds() -> impl Iterator<Item = Kind> {
    PARENT_KINDS.into_iter().chain(RouteKind::ALL.map(RouteKind::kind)).chain(OTHER_KINDS)
}

/// The kinds that routes depend on, directly or through a Gateway.
const PARENT_KINDS: [Kind; 3] = [Kind::GatewayClass, Kind::Gateway, Kind::ListenerSet];

/// The reported kinds that are neither parents nor routes.
const OTHER_KINDS: [Kind; 16] = [
    Kind::ReferenceGrant,
    Kind::IngressClass,
    Kind::BackendTlsPolicy,
    Kind::Backend,
    Kind::XBackend,
    Kind::InferencePool,
    Kind::XBackendTrafficPolicy,
    Kind::HttpRouteFilter,
    Kind::EnvoyProxy,
    Kind::EndpointSlice,
    Kind::SecurityPolicy,
    Kind::ClientTrafficPolicy,
    Kind::BackendTrafficPolicy,
    Kind::EnvoyExtensionPolicy,
    Kind::EnvoyPatchPolicy,
    Kind::XTelemetryPolicy,
];

/// Query: the result for an object of one of the [`reported_kinds`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ObjectResultOf {
    pub(super) key: ObjectKey,
    pub(super) admission: Admission,
    /// The `matches` of a route whose requests go to other routes. They are computed outside the memo (the cache of
    /// queries), so the memo would not notice when they change. They are therefore part of the query's key, and the
    /// resolver switches to a new query when they change.
    pub(super) losses: Option<Arc<Losses>>,
}

#[derive(PartialEq, Eq)]
pub(super) struct ObjectResult {
    pub(super) outcome: Outcome,
    /// The clusters used by a route, or by an object's listener filters and telemetry.
    pub(super) clusters: Box<[Arc<Cluster>]>,
}

impl Query for ObjectResultOf {
    type Value = ObjectResult;

    fn compute(&self, view: &View<'_>) -> ObjectResult {
        let key = &self.key;
        let mut result = match self.admission {
            Admission::Admitted => {
                let outcome = admitted_outcome(view, key, self.losses.as_deref());
                ObjectResult { outcome, clusters: clusters(view, key) }
            }
            Admission::Rejected => {
                ObjectResult { outcome: rejected_outcome(view, key), clusters: Box::default() }
            }
        };
        if let Some(status) = &mut result.outcome.status {
            status_size::truncate(status);
        }
        result
    }
}

/// The clusters that an admitted object needs in the model.
fn clusters(view: &View<'_>, key: &ObjectKey) -> Box<[Arc<Cluster>]> {
    match key.kind {
        Kind::Gateway | Kind::ListenerSet => {
            view.get(&ListenerClusters { owner: key.clone() }).as_slice().into()
        }
        kind if kind.has_rules() => attached_routes::clusters(view, key),
        _ => Box::default(),
    }
}
