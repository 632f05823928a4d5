//! In which order the changes of a round are sent.

use crate::resource::ResourceType::{
    Cluster, Endpoints, Listener, NativeCluster, NativeEndpoints, NativeListener, NativePort, NativeRoute,
    NativeRule, NativeSecret, Routes, Secret,
};
use crate::resource::{Engine, ResourceType};
use crate::server::subscription::Part::{self, Additions, Both, Removals};

/// Changes that are sent together, and the types whose acknowledgement comes before the next ones.
pub(super) type Stage = (&'static [(ResourceType, Part)], &'static [ResourceType]);

const ENVOY: &[Stage] = &[
    (&[(Endpoints, Additions), (Secret, Additions), (Cluster, Additions)], &[Cluster]),
    // A listener may take the address that another gives up: Envoy does both at one go.
    // Tables come first: a new TLS listener may refer to one that Envoy has already, and does not wait for it then.
    (&[(Routes, Additions), (Listener, Both)], &[Cluster, Listener, Routes]),
    (&[(Routes, Removals), (Cluster, Removals)], &[Routes, Cluster]),
    // An Envoy that has no more use for these unsubscribes by itself.
    (&[(Endpoints, Removals), (Secret, Removals)], &[Secret]),
];

/// Endpoints are not waited for.
const AWAITED: [ResourceType; 6] =
    [NativeSecret, NativeCluster, NativeRule, NativeRoute, NativeListener, NativePort];

/// A proxy of ours puts together what has come, so nothing is waited for between types.
const NATIVE: &[Stage] = &[
    (
        &[
            (NativeEndpoints, Additions),
            (NativeSecret, Additions),
            (NativeCluster, Additions),
            (NativeRule, Additions),
            (NativeRoute, Additions),
            (NativeListener, Additions),
            (NativePort, Both),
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

pub(super) fn of(engine: Engine) -> &'static [Stage] {
    match engine {
        Engine::Envoy => ENVOY,
        Engine::Native => NATIVE,
    }
}
