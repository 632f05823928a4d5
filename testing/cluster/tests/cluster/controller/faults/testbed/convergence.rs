//! Invariant 4: after the faults, what is served and every status equal a fresh resolution.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    time::{Duration, Instant},
};

use portcullis_api::Kind;
use tokio::time::sleep;

use super::{ADMIN_PORTS, Testbed};
use crate::controller::faults::{
    clients,
    judge::Invariant,
    objects,
    schedule::Step,
    statuses::Statuses,
    world::{Place, Target, WEB},
};

/// Enough for a Lease to expire, for the wait for proxies after that, and for the longest backoff of a write.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The first pods wait for their images to be made.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(400);
const OBJECTS_INTERVAL: Duration = Duration::from_secs(3);

impl Testbed {
    /// Checks invariant 4, once no fault is left, invariant 1 for the last time, and invariant 5.
    pub(in crate::controller::faults) async fn finish(&mut self) {
        self.judge().note("the faults have ended");
        if let Err(difference) = self.await_both_controllers().await {
            self.judge().violate(Invariant::AllConverges, "after the faults", &difference);
        }
        self.check_objects().await;
        self.check_request_rates();
        self.judge().note("done");
    }

    async fn await_both_controllers(&mut self) -> Result<(), String> {
        self.await_convergence().await?;
        // A controller without proxies could be outdated unnoticed. A new endpoint shows when each pod has heard from its own.
        self.spread_pods().await?;
        self.step(Step::Edit(self.world.next_endpoint())).await;
        poll(TIMEOUT, async || self.check_responses().await).await
    }

    /// Waits until responses and statuses are right. It gives up if invariant 1 is violated, since the pods may be gone then.
    pub(super) async fn await_convergence(&self) -> Result<(), String> {
        let violation = async {
            while !self.judge().has_violated(Invariant::ObjectsAreKept) {
                sleep(OBJECTS_INTERVAL).await;
                self.check_objects().await;
            }
        };
        tokio::select! {
            result = self.await_responses_and_statuses() => result,
            () = violation => Err("not checked, because invariant 1 is violated".to_owned()),
        }
    }

    async fn await_responses_and_statuses(&self) -> Result<(), String> {
        poll(TIMEOUT, async || self.check_responses().await).await?;
        self.judge().note("every response is as expected");
        let fresh = Statuses::resolve(&self.fixture)?;
        poll(TIMEOUT, async || {
            self.check_service_ports().await?;
            all_clear(&fresh.differences(&self.fixture.client).await)
        })
        .await
    }

    /// Waits until both controllers are ready, and connects each pod to the one with its index.
    pub(super) async fn spread_pods(&self) -> Result<(), String> {
        for (index, port) in ADMIN_PORTS.into_iter().enumerate() {
            let admin = SocketAddr::from((self.fixture.cluster.network().address(), port));
            let is_ready = async || match clients::get(admin, "localhost", "/readyz", "").await {
                Ok((200, _)) => Ok(()),
                other => Err(format!("controller {index} is not ready: {other:?}")),
            };
            poll(TIMEOUT, is_ready).await?;

            let pod = self.addresses[&Place::Pod(index)];
            let is_connected = async || match self.xds_relay.replica_of(pod) {
                Some(replica) if replica == index => Ok(()),
                other => {
                    if other.is_some() {
                        self.xds_relay.reconnect(pod, index);
                    }
                    Err(format!("pod {index} does not connect to controller {index}"))
                }
            };
            poll(TIMEOUT, is_connected).await?;
        }
        Ok(())
    }

    /// Whether every target responds as the world says.
    pub(in crate::controller::faults) async fn check_responses(&self) -> Result<(), String> {
        for target in Target::all() {
            let address = self.addresses[&target.place];
            let outcome = clients::observe(address, target).await;
            let expected = self.world.expected(target);
            if outcome != expected {
                let controller = self.xds_relay.replica_of(address);
                return Err(format!(
                    "{target} is {outcome:?}, not {expected:?}; its controller is {controller:?}"
                ));
            }
        }
        Ok(())
    }

    async fn check_service_ports(&self) -> Result<(), String> {
        let name = format!("{WEB}-{}", self.engine.class());
        let services = objects::list(&self.fixture.client, Kind::Service).await;
        let service = services.iter().filter(|service| service["metadata"]["name"] == name);
        let ports = service.filter_map(|service| service["spec"]["ports"].as_array()).flatten();
        let ports: BTreeSet<u64> = ports.filter_map(|port| port["port"].as_u64()).collect();
        let expected: BTreeSet<u64> = self.world.ports.iter().copied().chain([80]).map(u64::from).collect();
        if ports == expected {
            Ok(())
        } else {
            Err(format!("{name} has the ports {ports:?}, not {expected:?}"))
        }
    }
}

fn all_clear(differences: &[String]) -> Result<(), String> {
    if differences.is_empty() { Ok(()) } else { Err(differences.join("\n    ")) }
}

/// Repeats a check until it passes. After the timeout, it returns the last error.
pub(in crate::controller::faults) async fn poll<T>(
    timeout: Duration,
    check: impl AsyncFn() -> Result<T, String>,
) -> Result<T, String> {
    let start = Instant::now();
    loop {
        match check().await {
            Err(_) if start.elapsed() < timeout => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}
