//! What runs on every request of a listener before a rule is looked for.

use portcullis_model::{Listener, ListenerChange, ListenerFilters};
use portcullis_routing::ByListener;

use super::clusters::Clusters;
use super::rule::{CompiledAsk, Refusal};
use crate::reason::Reason;
use crate::upstream::GatewayTls;

/// The filters of a listener, with everything settled that does not depend on the request.
#[derive(Debug)]
pub(crate) enum Prerouting {
    /// These are asked, in this order.
    Ask(Box<[CompiledAsk]>),
    /// No request passes.
    Fail(Refusal),
}

/// Those of a port's listeners that have some.
#[derive(Default)]
pub(crate) struct Preroutings(ByListener<Prerouting>);

impl Preroutings {
    /// The next version.
    pub(super) fn update(&self, changes: &[ListenerChange], clusters: &Clusters) -> Preroutings {
        let mut next = self.0.clone();
        for change in changes {
            let Some(id) = change.id() else { continue };
            let filtered = change.new.as_ref().filter(|listener| !listener.filters.is_empty());
            next.set(id, filtered.map(|listener| Prerouting::compile(listener, clusters)));
        }
        Preroutings(next)
    }

    /// Whether no listener of the port has any.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Those of a listener, if it has any.
    pub(crate) fn of(&self, listener: &Listener) -> Option<&Prerouting> {
        self.0.get(&listener.id)
    }
}

impl Prerouting {
    fn compile(listener: &Listener, clusters: &Clusters) -> Prerouting {
        let gateway = GatewayTls::of(listener);
        match &listener.filters {
            ListenerFilters::Ask(auths) => {
                let asks = auths.iter().map(|auth| CompiledAsk::compile(auth, None, clusters, &gateway));
                // What cannot be asked cannot let anything pass.
                let refusal = Refusal { status: 500, reason: Reason::FilterUnresolved };
                asks.collect::<Option<_>>().map_or(Prerouting::Fail(refusal), Prerouting::Ask)
            }
            ListenerFilters::Fail(failure) => Prerouting::Fail(failure.into()),
        }
    }
}
