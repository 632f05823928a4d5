//! Lets equal health checks of an endpoint share their probes. A *probe* is one request to the endpoint, and a
//! `SharedProbe` is the task that repeats it and publishes each result.
//!
//! A backend can have hundreds of clusters, because each policy, rule or host with settings of its own needs one. If each
//! of them checked the endpoints by itself, an endpoint would get the same request hundreds of times in each interval.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use portcullis_model::{HealthCheck, HttpProbe, Probe};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::client::{ProbeClient, ProbeError};
use super::probe::{http_host, probe};
use crate::upstream::balancer::Random;
use crate::upstream::cluster::Target;

/// The shortest pause between probes, so that a zero interval cannot occupy a core.
const MIN_INTERVAL: Duration = Duration::from_millis(1);

/// The result of the latest probe, once there is one.
type LatestResult = Option<Result<(), ProbeError>>;

/// The running `SharedProbe`s.
#[derive(Default)]
pub(super) struct SharedProbes {
    running: RefCell<HashMap<ProbeKey, Vec<Weak<SharedProbe>>, foldhash::fast::RandomState>>,
    /// The number of keys left after the last sweep for ended probes. The next sweep is due at twice as many keys, so that
    /// sweeping costs a constant amount per key.
    len_after_sweep: Cell<usize>,
}

/// Groups the `SharedProbe`s that may be equal, so that `subscribe` has to compare only a few in full. It has the fields in
/// which they most often differ. A probe is never shared between Kubernetes namespaces, because each namespace has its own
/// rate limit for probes.
#[derive(PartialEq, Eq, Hash)]
struct ProbeKey {
    namespace: Arc<str>,
    address_hash: u64,
    host: Option<Arc<str>>,
}

/// What a task needs to probe an endpoint repeatedly, and the channel on which it publishes the results.
struct SharedProbe {
    config: Arc<HealthCheck>,
    /// The probe of `config`, with the `Host` that is actually sent, so that equal requests compare equal.
    probe: Probe,
    target: Arc<Target>,
    results: watch::Sender<LatestResult>,
}

/// Subscribes to the results of probing an endpoint, starting with the latest. An equal `SharedProbe` that is running is
/// used; otherwise one is started. It ends with its last receiver.
pub(super) fn subscribe(
    client: &Rc<ProbeClient>,
    namespace: &Arc<str>,
    config: &Arc<HealthCheck>,
    target: &Arc<Target>,
) -> watch::Receiver<LatestResult> {
    let mut key =
        ProbeKey { namespace: Arc::clone(namespace), address_hash: target.address_hash(), host: None };
    let mut probe = config.probe.clone();
    if let Probe::Http(http) = &mut probe {
        key.host = Some(http_host(http, target).into());

        // With `host` set, `default_host` is not used. It is emptied, so that it cannot make equal probes differ.
        *http = HttpProbe { host: key.host.clone(), default_host: Arc::default(), ..http.clone() };
    }

    let (results, receiver) = watch::channel(None);
    let new_probe =
        Rc::new(SharedProbe { config: Arc::clone(config), probe, target: Arc::clone(target), results });

    client.probes.sweep_if_due();
    let mut running = client.probes.running.borrow_mut();
    let same_key = running.entry(key).or_default();
    same_key.retain(|other| other.strong_count() > 0);
    let mut alive = same_key.iter().filter_map(Weak::upgrade);
    if let Some(equal) = alive.find(|other| !other.results.is_closed() && other.equals(&new_probe)) {
        let mut receiver = equal.results.subscribe();

        // The subscriber gets the latest result at once, instead of waiting for the next one.
        receiver.mark_changed();
        return receiver;
    }

    same_key.push(Rc::downgrade(&new_probe));
    tokio::task::spawn_local(new_probe.run(Rc::clone(client), Arc::clone(namespace)));
    receiver
}

impl SharedProbes {
    fn sweep_if_due(&self) {
        let mut running = self.running.borrow_mut();
        if running.len() > 2 * self.len_after_sweep.get() {
            running.retain(|_, same_key| same_key.iter().any(|probe| probe.strong_count() > 0));
            self.len_after_sweep.set(running.len());
        }
    }
}

impl SharedProbe {
    /// Whether one task can serve both checks. Their thresholds and logs may differ, since each check applies its own.
    fn equals(&self, other: &SharedProbe) -> bool {
        self.probe == other.probe
            && self.config.interval == other.config.interval
            && self.config.timeout == other.config.timeout
            && self.config.initial_jitter == other.config.initial_jitter
            && connect_alike(&self.target, &other.target)
    }

    /// Probes until the last receiver of the results is dropped.
    async fn run(self: Rc<Self>, client: Rc<ProbeClient>, namespace: Arc<str>) {
        tokio::select! {
            biased;
            () = self.results.closed() => {}
            () = self.repeat(&client, &namespace) => {}
        }
    }

    /// Probes for ever. The interval runs from the end of each probe.
    async fn repeat(&self, client: &ProbeClient, namespace: &Arc<str>) {
        if let Some(jitter) = self.config.initial_jitter {
            sleep(jitter.mul_f64(Random::default().fraction())).await;
        }
        loop {
            // The namespace's rate limit may delay the probe. The timeout starts only after that wait, so that a
            // delayed probe does not count as failed.
            let check = || timeout(self.config.timeout, probe(client, &self.target, &self.probe));
            let result = client.checks.run(namespace, check).await;
            self.results.send_replace(Some(result.unwrap_or(Err(ProbeError::Timeout))));
            sleep(self.config.interval.max(MIN_INTERVAL)).await;
        }
    }
}

/// Whether a probe's connections to both targets would be the same.
fn connect_alike(one: &Target, other: &Target) -> bool {
    let has_same_tls = match (&one.tls, &other.tls) {
        (Some(one), Some(other)) => one.has_settings_of(other),
        (None, None) => true,
        (Some(_), None) | (None, Some(_)) => false,
    };
    // Of the connection settings, only these two affect a probe.
    let settings = |target: &Target| match &target.settings {
        Some(settings) => (settings.options.proxy_protocol, settings.dns),
        None => Default::default(),
    };
    one.address == other.address
        && one.hostname == other.hostname
        && one.protocol == other.protocol
        && has_same_tls
        && settings(one) == settings(other)
}
