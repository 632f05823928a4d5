//! Finds the listeners that serve no traffic, so that the routes attached to them can say so in their status.

use std::sync::Arc;

use portcullis_api::ObjectKey;

use crate::assembly::served_listeners::{ListenerStates, Programmed};
use crate::attachment::listeners::DeclaredListeners;
use crate::base::memo::{Barrier, Query};
use crate::base::view::View;

/// Query: the listeners of a Gateway or ListenerSet that are not served. Listeners that are merely waiting, for the
/// engine or for a certificate, are left out. If they counted, the status of every route would be rewritten at each
/// startup.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct UnservedListeners {
    pub(crate) owner: ObjectKey,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnservedListener {
    pub(crate) listener: Arc<str>,
    /// The reason. It mentions no object, because the route's owner may not be allowed to see it.
    pub(crate) why: &'static str,
    /// Whether the engine reported the failure, and so has already logged it.
    pub(crate) is_logged_by_engine: bool,
}

impl Query for UnservedListeners {
    type Value = Vec<UnservedListener>;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::Unserved)
    }

    fn compute(&self, view: &View<'_>) -> Vec<UnservedListener> {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let states = view.get(&ListenerStates { owner: self.owner.clone() });

        let mut unserved = Vec::new();
        for (listener, state) in listeners.iter().zip(states.iter()) {
            let why = match state.programmed {
                Programmed::Yes
                | Programmed::AwaitingConfirmation
                | Programmed::AwaitingProxy(_)
                | Programmed::AwaitingCertificate(_) => continue,
                Programmed::PortUnavailable(_) => "the port cannot be bound",
                Programmed::Rejected(_) => "the proxy rejected the listener",
                Programmed::NoAddress => "the Gateway has no address that can be bound",
                Programmed::No(why) => why,
            };
            let is_logged_by_engine = !matches!(state.programmed, Programmed::No(_));
            unserved.push(UnservedListener { listener: listener.name.shared(), why, is_logged_by_engine });
        }
        unserved
    }
}
