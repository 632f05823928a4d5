//! What a resource was made from, so that it is not made again from the same.

use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{HostPattern, Listener, Locality};

use crate::backends::Backends;
use crate::routes::{KnownHosts, Upstreams, UsedCluster, UsedClusters, renew, same};

/// A listener or route table as it was made, and from what.
#[derive(Debug)]
pub(super) struct Made {
    from: MadeFrom,
    pub(super) resource: Arc<Resource>,
    /// The clusters that it leads to.
    pub(super) used: UsedClusters,
    /// Those that were made for it.
    pub(super) shared: Vec<Arc<Resource>>,
    /// The Secrets by which a listener validates clients.
    pub(super) validations: Vec<Arc<Resource>>,
    /// The virtual hosts of a route table.
    hosts: KnownHosts,
}

/// What a resource follows from: its listeners, and the hostnames of the others that share its port.
#[derive(Debug)]
pub(super) struct MadeFrom {
    pub(super) listeners: Vec<Arc<Listener>>,
    pub(super) others: Arc<[HostPattern]>,
}

impl Made {
    /// The one that is known, if that was made from the same and no cluster was made that holds endpoints; else another, with
    /// what is known of its virtual hosts.
    pub(super) fn anew(
        known: Option<Made>,
        from: MadeFrom,
        backends: &Backends<'_>,
        at: &Locality,
        make: impl FnOnce(&MadeFrom, &Upstreams<'_>, &mut KnownHosts) -> Option<Arc<Resource>>,
    ) -> Option<Made> {
        let mut hosts = KnownHosts::default();
        if let Some(mut known) = known {
            if known.from.is(&from) && known.shared.is_empty() && renew(&mut known.used, backends) {
                return Some(known);
            }
            hosts = known.hosts;
        }
        let statistics = from.listeners.first().map(|listener| listener.tuning.statistics);
        let upstreams = Upstreams::of(backends, at, statistics.unwrap_or_default());
        let resource = make(&from, &upstreams, &mut hosts)?;
        let validations = upstreams.validations();
        let (used, shared) = upstreams.used();
        Some(Made { from, resource, used, shared, validations, hosts })
    }
}

impl MadeFrom {
    fn is(&self, other: &MadeFrom) -> bool {
        let same = |(one, other): (&Arc<Listener>, &Arc<Listener>)| Arc::ptr_eq(one, other);
        self.listeners.len() == other.listeners.len()
            && self.listeners.iter().zip(&other.listeners).all(same)
            && self.others == other.others
    }
}

impl UsedCluster {
    /// Whether it is the same cluster, to which the same certificate is shown and of which the same is counted.
    pub(super) fn is(&self, other: &UsedCluster) -> bool {
        Arc::ptr_eq(&self.cluster, &other.cluster)
            && same(&self.client, &other.client)
            && self.tls_defaults == other.tls_defaults
            && self.statistics == other.statistics
    }
}
