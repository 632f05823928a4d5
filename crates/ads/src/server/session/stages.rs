//! The order in which a round's changes are sent.
//!
//! A *round* brings a proxy to one snapshot, in several stages. Dependencies are added before the resources that use
//! them, and removed after those resources (make before break).

use crate::resource::ResourceType::{
    Cluster, Endpoints, Listener, NativeCluster, NativeEndpoints, NativeListener, NativePort, NativeRoute,
    NativeRule, NativeSecret, Routes, Secret,
};
use crate::resource::{Engine, ResourceType};
use crate::server::subscription::ChangeKind::{self, Additions, AdditionsAndRemovals, Removals};

/// Changes that are sent together, followed by a wait for ACKs.
pub(super) struct Stage {
    /// What is sent, in order.
    pub(super) changes: &'static [(ResourceType, ChangeKind)],
    /// The types whose ACKs the next stage waits for.
    pub(super) awaited_types: &'static [ResourceType],
}

/// The stages for an Envoy.
const ENVOY: &[Stage] = &[
    Stage {
        changes: &[(Endpoints, Additions), (Secret, Additions), (Cluster, Additions)],
        awaited_types: &[Cluster],
    },
    // A new listener may take over the address of a removed listener, so additions and removals go in one response.
    // Route tables are sent before listeners, because a new TLS listener may refer to a table that Envoy already has. In
    // the opposite order, Envoy would serve the outdated table on that listener until the table's update arrived.
    Stage {
        changes: &[(Routes, Additions), (Listener, AdditionsAndRemovals)],
        awaited_types: &[Cluster, Listener, Routes],
    },
    Stage { changes: &[(Routes, Removals), (Cluster, Removals)], awaited_types: &[Routes, Cluster] },
    // Envoy unsubscribes from endpoints and secrets by itself when it no longer needs them. So their removals come last.
    Stage { changes: &[(Endpoints, Removals), (Secret, Removals)], awaited_types: &[Secret] },
];

/// The types whose ACKs are awaited from a native proxy (Portcullis's own proxy): all but endpoints.
const NATIVE_AWAITED_TYPES: [ResourceType; 6] =
    [NativeSecret, NativeCluster, NativeRule, NativeRoute, NativeListener, NativePort];

/// The stages for a native proxy: additions, then removals. That proxy resolves references itself, so no addition has
/// to wait for the ACK of another type.
const NATIVE: &[Stage] = &[
    Stage {
        changes: &[
            (NativeEndpoints, Additions),
            (NativeSecret, Additions),
            (NativeCluster, Additions),
            (NativeRule, Additions),
            (NativeRoute, Additions),
            (NativeListener, Additions),
            (NativePort, AdditionsAndRemovals),
        ],
        awaited_types: &NATIVE_AWAITED_TYPES,
    },
    Stage {
        changes: &[
            (NativeListener, Removals),
            (NativeRoute, Removals),
            (NativeRule, Removals),
            (NativeCluster, Removals),
            (NativeEndpoints, Removals),
            (NativeSecret, Removals),
        ],
        awaited_types: &NATIVE_AWAITED_TYPES,
    },
];

pub(super) fn for_engine(engine: Engine) -> &'static [Stage] {
    match engine {
        Engine::Envoy => ENVOY,
        Engine::Native => NATIVE,
    }
}
