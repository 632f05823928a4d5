//! All that is asked about an object. It is one query, for each costs every route some 200 bytes.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::Cluster;
use portcullis_store::Store;

use crate::listeners::ListenerClusters;
use crate::memo::Query;
use crate::outcome::Outcome;
use crate::status_size;
use crate::view::View;
use crate::{
    backend_tls, backends, envoy_proxy, gateway_classes, gateways, listener_sets, policies, refused, routes,
};

/// How an object is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Form {
    /// The store holds it.
    Read,
    /// The store knows that there is one, which admission refuses.
    Refused,
}

impl Form {
    pub(super) fn of(store: &Store, key: &ObjectKey) -> Option<Form> {
        let refused = || store.refused(key).map(|_| Form::Refused);
        store.get(key).map(|_| Form::Read).or_else(refused)
    }
}

/// Kinds that something is said about.
pub(super) const SPOKEN_OF: [Kind; 17] = [
    Kind::GatewayClass,
    Kind::Gateway,
    Kind::ListenerSet,
    Kind::HttpRoute,
    Kind::GrpcRoute,
    Kind::TlsRoute,
    Kind::TcpRoute,
    Kind::UdpRoute,
    Kind::BackendTlsPolicy,
    Kind::Backend,
    Kind::EnvoyProxy,
    Kind::EndpointSlice,
    Kind::SecurityPolicy,
    Kind::ClientTrafficPolicy,
    Kind::BackendTrafficPolicy,
    Kind::EnvoyExtensionPolicy,
    Kind::EnvoyPatchPolicy,
];

/// What an object comes to whose kind is [`SPOKEN_OF`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct VerdictOn {
    pub(super) key: ObjectKey,
    pub(super) form: Form,
}

#[derive(PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) outcome: Outcome,
    /// Where a route, or what runs on the requests of an object's listeners, leads.
    pub(super) clusters: Box<[Arc<Cluster>]>,
}

impl Query for VerdictOn {
    type Value = Verdict;

    fn compute(&self, view: &View<'_>) -> Verdict {
        let key = &self.key;
        let mut verdict = match self.form {
            Form::Read => Verdict { outcome: outcome(view, key), clusters: clusters(view, key) },
            Form::Refused => Verdict { outcome: refused::outcome(view, key), clusters: Box::default() },
        };
        verdict.outcome.status.iter_mut().for_each(status_size::truncate);
        verdict
    }
}

fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    match key.kind {
        Kind::GatewayClass => gateway_classes::outcome(view, key),
        Kind::Gateway => gateways::outcome(view, key),
        Kind::ListenerSet => listener_sets::outcome(view, key),
        Kind::BackendTlsPolicy => backend_tls::outcome(view, key),
        Kind::Backend => backends::backend_outcome(view, key),
        Kind::EnvoyProxy => envoy_proxy::outcome(view, key),
        Kind::EndpointSlice => backends::slice_outcome(view, key),
        kind if kind.is_envoy_gateway_policy() => policies::outcome(view, key),
        _ => routes::outcome(view, key),
    }
}

fn clusters(view: &View<'_>, key: &ObjectKey) -> Box<[Arc<Cluster>]> {
    match key.kind {
        Kind::Gateway | Kind::ListenerSet => {
            view.get(&ListenerClusters { owner: key.clone() }).as_slice().into()
        }
        kind if kind.is_route() => routes::clusters(view, key),
        _ => Box::default(),
    }
}
