//! Metrics by Gateway, route and backend: finding a request's series, reading them, and freeing those of routes that
//! are gone.

use std::cell::LazyCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hashbrown::{HashMap, HashSet};
use portcullis_model::{Listener, Origin, Route};
use portcullis_routing::Entry;
use portcullis_telemetry::{Traffic, TrafficKey, TrafficReader, TrafficReading, TrafficSeries};

use crate::shared::ProxyState;
use crate::tables::{CompiledRule, Config};
use crate::worker::Worker;

/// How often the series of removed routes are freed, apart from whenever they are read. They are not freed when a
/// configuration is applied, because finding them may visit every route, which would slow down each update.
const PRUNE_INTERVAL: Duration = Duration::from_secs(5);

/// A reader of the proxy's traffic figures, which does not keep the proxy alive.
pub(crate) fn reader(shared: &Arc<ProxyState>) -> TrafficReader {
    let shared = Arc::downgrade(shared);
    TrafficReader::new(move || shared.upgrade().map_or_else(Vec::new, |shared| read_series(&shared)))
}

/// The series of a rule's backend, or with `None` that of the rule's requests that reach no backend. The rule caches
/// its series, so only its first request builds the key from the listener and the route.
#[inline]
pub(crate) fn series<'s>(
    worker: &'s Worker,
    listener: &Listener,
    entry: &'s Entry<CompiledRule>,
    backend: Option<u32>,
) -> Option<&'s TrafficSeries> {
    let slot = entry.compiled().series.slot(entry.rule(), backend)?;
    Some(worker.shared.traffic.series(slot, || series_key(worker, listener, entry, backend)))
}

#[cold]
fn series_key(
    worker: &Worker,
    listener: &Listener,
    entry: &Entry<CompiledRule>,
    backend: Option<u32>,
) -> TrafficKey {
    let backend = backend.and_then(|index| entry.rule().backends().get(index as usize));
    TrafficKey::Route {
        gateway: listener.id.gateway.clone(),
        route: entry.route().origin.clone(),
        backend: backend.map(|backend| (backend.origin.clone(), backend.port)),
        client_namespace: worker.pod.as_ref().map(|pod| Arc::clone(&pod.namespace)),
    }
}

/// The series, with the open requests as the workers last counted them. `shared.surveys` keeps those counts.
pub(super) fn reading(shared: &ProxyState) -> TrafficReading {
    prune(shared);
    TrafficReading::new(&shared.traffic, shared.surveys.counts())
}

/// The series, without the open requests.
fn read_series(shared: &ProxyState) -> Vec<Traffic> {
    prune(shared);
    shared.traffic.read()
}

/// Frees the series of routes that are gone, so that new routes find room. Never completes.
pub(crate) async fn prune_periodically(shared: &ProxyState) {
    loop {
        tokio::time::sleep(PRUNE_INTERVAL).await;
        prune(shared);
        prune_unmatched(shared);
        super::outcomes::read_and_prune(shared);
    }
}

/// Frees the counts of unmatched requests that are no longer needed, such as those of Gateways that are gone.
fn prune_unmatched(shared: &ProxyState) {
    let config = shared.config();
    let gateways = LazyCell::new(|| {
        let listeners = config.ports.values().flat_map(|port| port.table.listeners());
        listeners
            .map(|table| &table.listener().id.gateway)
            .collect::<HashSet<_, foldhash::fast::RandomState>>()
    });
    shared.unmatched.prune(Instant::now(), |gateway| gateways.contains(gateway));
}

/// Frees the series whose route, backend or client namespace is gone.
fn prune(shared: &ProxyState) {
    // Read the generation number before `obsolete_keys` reads the configuration. Otherwise an old configuration could be
    // checked under a newer generation's number.
    shared.traffic.prune(shared.generation(), |keys| obsolete_keys(shared, keys));
}

/// The keys among `keys` whose series can be freed.
fn obsolete_keys(shared: &ProxyState, keys: Vec<TrafficKey>) -> Vec<TrafficKey> {
    if !shared.traffic.is_full() {
        return unconfigured_keys(keys, &shared.config());
    }

    // In the mesh, series are also keyed by the client's namespace. They are normally kept after the namespace's last pod has
    // gone, or a short Job's series would never be scraped. But the table is full, so free them now.
    let enrolled = shared.mesh.namespaces();
    let (mut obsolete, remaining): (Vec<_>, _) = keys.into_iter().partition(|key| {
        matches!(key, TrafficKey::Route { client_namespace: Some(client), .. } if !enrolled.contains(client))
    });
    obsolete.extend(unconfigured_keys(remaining, &shared.config()));
    obsolete
}

/// The keys whose route is no longer attached to their Gateway, or no longer has their backend.
fn unconfigured_keys(keys: Vec<TrafficKey>, config: &Config) -> Vec<TrafficKey> {
    let mut by_route: HashMap<Origin, Vec<TrafficKey>, foldhash::fast::RandomState> = HashMap::default();
    for key in keys {
        if let TrafficKey::Route { route, .. } = &key {
            by_route.entry(route.clone()).or_default().push(key);
        }
    }

    // Strike out the keys that some listener still serves.
    for table in config.ports.values().flat_map(|port| port.table.listeners()) {
        let listener = table.listener();
        for route in listener.routes.iter().chain(listener.grpc_routes.iter()) {
            if let Some(keys) = by_route.get_mut(&route.origin) {
                keys.retain(|key| !is_served_by(key, listener, route));
            }
        }
    }
    by_route.into_values().flatten().collect()
}

/// Whether `listener` and `route`, which is the key's route, still serve a key: the key has the listener's Gateway, and
/// names either no backend or one that the route has.
fn is_served_by(key: &TrafficKey, listener: &Listener, route: &Route) -> bool {
    let TrafficKey::Route { gateway, backend, .. } = key else { return false };
    if *gateway != listener.id.gateway {
        return false;
    }

    let Some((origin, port)) = backend else { return true };
    let mut route_backends = route.rules.iter().flat_map(|rule| rule.backends());
    route_backends.any(|backend| backend.origin == *origin && backend.port == *port)
}
