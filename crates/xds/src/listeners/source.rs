//! The input from which an Envoy Listener resource was built.
//!
//! It is kept so that the `recovery` module can build a replacement after Envoy rejects the resource (NACK). The
//! replacement either lacks an access log, or refuses the traffic of those Gateway listeners that the rejected version
//! was meant to protect.

use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{BindAddress, Cluster, Listener, Model, Port};

use crate::backends::Backends;
use crate::routes::UpstreamRecorder;
use crate::settings::Settings;

/// The input of one address's Listener.
#[derive(Debug)]
pub(crate) struct ListenerSource {
    pub(super) address: BindAddress,
    pub(crate) port: Port,
    pub(super) settings: Settings,
    /// The clusters that the Envoy listener uses.
    pub(super) clusters: Vec<Arc<Cluster>>,
}

impl ListenerSource {
    /// Rebuilds the resource with some Gateway listeners replaced. `replace` returns a listener's replacement, or
    /// `None` to keep it. The result is `None` if it replaces no listener.
    pub(crate) fn rebuild_with(
        &self,
        replace: impl Fn(&Listener) -> Option<Listener>,
    ) -> Option<Arc<Resource>> {
        let mut listeners = Vec::new();
        let mut is_changed = false;
        for listener in &self.port.listeners {
            let replacement = replace(listener);
            is_changed |= replacement.is_some();
            listeners.push(replacement.map_or_else(|| Arc::clone(listener), Arc::new));
        }
        if !is_changed {
            return None;
        }
        let port = Port { listeners: listeners.into_iter().collect() };

        // Translation looks up clusters in a model, so this makes one that has only the saved clusters.
        let clusters = self.clusters.iter().map(|cluster| (cluster.key.clone(), Arc::clone(cluster)));
        let model = Model { clusters: Arc::new(clusters.collect()), ..Model::default() };
        let backends = Backends::new(&model);

        // `tuning` holds the listener's options, such as telemetry settings.
        let statistics = port.listeners.first().map(|listener| listener.tuning.statistics);
        let upstreams =
            UpstreamRecorder::new(&backends, &self.settings.locality, statistics.unwrap_or_default());
        super::resource(&self.address, &port, &self.settings, &upstreams)
    }
}
