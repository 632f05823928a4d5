//! Listeners that routes attach to and that carry no traffic.

use std::sync::Arc;

use portcullis_api::ObjectKey;

use super::declared::DeclaredListeners;
use super::state::{ListenerStates, Programmed};
use crate::memo::{Dam, Query};
use crate::view::View;

/// The listeners of a Gateway or ListenerSet that are not served. Those that only wait for the engine are not among them,
/// so that a start does not rewrite the status of every route.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct UnservedListeners {
    pub(crate) owner: ObjectKey,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unserved {
    pub(crate) listener: Arc<str>,
    /// Names no object: the owner of a route may not be allowed to see them.
    pub(crate) why: &'static str,
    /// Whether an engine reported it, and so has logged it already.
    pub(crate) is_reported: bool,
}

impl Query for UnservedListeners {
    type Value = Vec<Unserved>;

    fn dam(&self) -> Option<Dam> {
        Some(Dam::Unserved)
    }

    fn compute(&self, view: &View<'_>) -> Vec<Unserved> {
        let listeners = view.get(&DeclaredListeners { owner: self.owner.clone() });
        let states = view.get(&ListenerStates { owner: self.owner.clone() });
        let unserved = listeners.iter().zip(states.iter()).filter_map(|(listener, state)| {
            let (why, is_reported) = match state.programmed {
                Programmed::Yes | Programmed::Pending | Programmed::Awaits(_) => return None,
                Programmed::PortUnavailable(_) => ("the port cannot be bound", true),
                Programmed::Refused(_) => ("the proxy rejected the listener", true),
                Programmed::NoAddress => ("the Gateway has no address that can be bound", true),
                Programmed::No(why) => (why, false),
            };
            Some(Unserved { listener: listener.name.shared(), why, is_reported })
        });
        unserved.collect()
    }
}
