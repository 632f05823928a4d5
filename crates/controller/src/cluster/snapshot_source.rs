//! Tells the xDS server how far the controller's view of the cluster can be trusted.
//!
//! If our watches are outdated, our configuration may lack a new policy. The xDS server can then turn proxies away, so that they connect to
//! another replica of the controller.

use std::pin::Pin;

use portcullis_ads::{Source, SourceState};
use portcullis_cluster::{ClusterView, Freshness};

/// The cluster, as the source of the fleets' snapshots.
pub(super) struct ClusterSource(pub(super) Freshness);

impl Source for ClusterSource {
    fn confirm(&self) -> Pin<Box<dyn Future<Output = SourceState> + Send + '_>> {
        Box::pin(async { source_state(self.0.confirmed_view().await) })
    }

    fn state(&self) -> SourceState {
        source_state(self.0.view())
    }

    /// Whether connected proxies should be sent away to another controller.
    ///
    /// That includes the time before the cluster has been read for the first time. We have nothing to send then. The server may have accepted a
    /// proxy all the same, as a last resort, but that proxy should not stay and wait.
    fn is_lost(&self) -> bool {
        self.0.is_disconnected() || self.0.view() == ClusterView::Starting
    }
}

fn source_state(view: ClusterView) -> SourceState {
    match view {
        ClusterView::Current => SourceState::Current,
        ClusterView::Partial => SourceState::Partial,
        _ => SourceState::Outdated,
    }
}
