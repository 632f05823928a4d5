//! The order in which a round's changes are sent.
//!
//! A round brings a proxy to one snapshot. Dependencies are added before their users and removed after them (make
//! before break).

use crate::resource::ResourceType::{
    Cluster, Endpoints, Listener, NativeCluster, NativeEndpoints, NativeListener, NativePort, NativeRoute,
    NativeRule, NativeSecret, Routes, Secret,
};
use crate::resource::{Engine, ResourceType};
use crate::server::subscription::ChangeKind::{self, Additions, AdditionsAndRemovals, Removals};

/// Changes that are sent together, and the types whose ACK the next stage waits for.
pub(super) type Stage = (&'static [(ResourceType, ChangeKind)], &'static [ResourceType]);

const ENVOY: &[Stage] = &[
    (&[(Endpoints, Additions), (Secret, Additions), (Cluster, Additions)], &[Cluster]),
    // One listener may take over the address of a removed one, so both go in one response. Tables come first: a new
    // TLS listener may refer to a table that Envoy already has, and would not wait for its update.
    (&[(Routes, Additions), (Listener, AdditionsAndRemovals)], &[Cluster, Listener, Routes]),
    (&[(Routes, Removals), (Cluster, Removals)], &[Routes, Cluster]),
    // Envoy unsubscribes from these by itself when it no longer needs them.
    (&[(Endpoints, Removals), (Secret, Removals)], &[Secret]),
];

/// Endpoints are not waited for.
const AWAITED: [ResourceType; 6] =
    [NativeSecret, NativeCluster, NativeRule, NativeRoute, NativeListener, NativePort];

/// A native proxy resolves references itself, so no type waits for another.
const NATIVE: &[Stage] = &[
    (
        &[
            (NativeEndpoints, Additions),
            (NativeSecret, Additions),
            (NativeCluster, Additions),
            (NativeRule, Additions),
            (NativeRoute, Additions),
            (NativeListener, Additions),
            (NativePort, AdditionsAndRemovals),
        ],
        &AWAITED,
    ),
    (
        &[
            (NativeListener, Removals),
            (NativeRoute, Removals),
            (NativeRule, Removals),
            (NativeCluster, Removals),
            (NativeEndpoints, Removals),
            (NativeSecret, Removals),
        ],
        &AWAITED,
    ),
];

pub(super) fn for_engine(engine: Engine) -> &'static [Stage] {
    match engine {
        Engine::Envoy => ENVOY,
        Engine::Native => NATIVE,
    }
}
