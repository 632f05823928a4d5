//! Whether requests fail while their route changes.

use std::time::Duration;

use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{attached_routes, response_header};
use crate::{
    Error,
    bench::{
        READY_TIMEOUT, Stage,
        objects::{self, Kind},
        probe::{Observation, Probe},
    },
};

/// The name of the route, its Service and its EndpointSlice.
const NAME: &str = "changing";
/// The Service's port for each of the two backends.
const PORTS: [u16; 2] = [80, 8080];
/// The response of the backend that the route starts with.
const FIRST_LETTER: u8 = b'0';
/// The pause after each change, as in the original.
const CHANGE_INTERVAL: Duration = Duration::from_millis(200);

/// The results.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    /// The number of requests.
    pub requests: u64,
    /// Those that did not get 200.
    pub failed: u64,
    /// How often the responding backend changed.
    pub changes_served: usize,
}

/// Switches a route between two ports of its Service `changes` times under continuous requests, and then deletes it. One
/// of the two has a filter. The Gateway must have no other routes.
///
/// # Errors
/// If the API server rejects a request, or the route is never served.
pub async fn measure(stage: &Stage, changes: usize) -> Result<Figures, Error> {
    let [plain_port, filtered_port] = PORTS;
    let plain = json!([{"backendRefs": [{"name": NAME, "port": plain_port}]}]);
    let filters = [response_header(NAME)];
    let filtered = json!([{"backendRefs": [{"name": NAME, "port": filtered_port, "filters": filters}]}]);
    create_service(stage).await?;
    stage.create(Kind::HttpRoute, [objects::route_with_rules(NAME, &plain)]).await?;
    let host = objects::host(NAME);
    let mut probe = Probe::start(stage.address, &host);
    wait_until_served(&mut probe).await?;
    let requests_before = probe.completed();
    let failed_before = probe.failed();

    let api = stage.api(Kind::HttpRoute).await?;
    for rules in [&filtered, &plain].into_iter().cycle().take(changes) {
        api.patch(NAME, &PatchParams::default(), &Patch::Merge(json!({"spec": {"rules": rules}}))).await?;
        sleep(CHANGE_INTERVAL).await;
    }
    let figures = Figures {
        requests: probe.completed() - requests_before,
        failed: probe.failed() - failed_before,
        changes_served: backend_changes(&mut probe),
    };
    drop(probe);
    stage.delete(Kind::HttpRoute, &[NAME.to_owned()]).await?;
    attached_routes::wait_for_count(stage, 0).await?;
    Ok(figures)
}

async fn create_service(stage: &Stage) -> Result<(), Error> {
    let named = |ports: [u16; 2]| -> Value {
        ["first", "second"]
            .into_iter()
            .zip(ports)
            .map(|(name, port)| json!({"name": name, "port": port}))
            .collect()
    };
    let [backend, _] = stage.backends;
    let endpoint_ports = named(stage.backends.map(|backend| backend.port()));
    stage.create(Kind::Service, [objects::service_with_ports(NAME, &named(PORTS))]).await?;
    stage
        .create(Kind::EndpointSlice, [objects::endpoints_with_ports(NAME, *backend.ip(), &endpoint_ports)])
        .await
}

/// From its first 200 on, the probe keeps its connection, and so its proxy.
async fn wait_until_served(probe: &mut Probe) -> Result<(), Error> {
    let served = async {
        while let Some(change) = probe.changes.recv().await {
            if change.observation == Observation::Letter(FIRST_LETTER) {
                break;
            }
        }
    };
    timeout(READY_TIMEOUT, served).await.map_err(|_| Error::Measurement(format!("{NAME} is never served")))
}

fn backend_changes(probe: &mut Probe) -> usize {
    let mut letters = vec![FIRST_LETTER];
    while let Ok(change) = probe.changes.try_recv() {
        if let Observation::Letter(letter) = change.observation {
            letters.push(letter);
        }
    }
    letters.dedup();
    letters.len().saturating_sub(1)
}
