//! Tells the xDS server how far the controller's view of the cluster can be trusted.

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

    /// Whether proxies should go to another controller. That includes the time before the initial sync: there is nothing
    /// to send then, so a proxy that was accepted as a last resort must not stay.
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
