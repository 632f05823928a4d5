//! Changes routes, endpoints, certificates and listeners in turn under continuous traffic. Halfway through, the
//! controller is killed and replaced. One listener has a certificate that Envoy rejects.

mod certificates;
mod clients;
mod site;

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::{Stage, objects};
use crate::Error;
use clients::Clients;
use site::Site;

/// The pause between two changes.
const CHANGE_INTERVAL: Duration = Duration::from_millis(20);

/// How long after the last change all proxies may take to serve it.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The results.
#[derive(Clone, Debug)]
pub struct Figures {
    /// The number of successful requests.
    pub right: u64,
    /// A description of each failed request.
    pub wrong: Vec<String>,
    /// The time from the last change until every proxy served it.
    pub settled: Duration,
}

/// Makes `changes` changes under load.
///
/// # Errors
/// If the API server rejects a change, or the last changes are never served.
pub async fn measure(stage: &mut Stage, changes: usize) -> Result<Figures, Error> {
    let mut site = Site::build(stage).await?;
    let clients = Clients::start(stage.address, site.ca());
    for change in 0..changes {
        if change == changes / 2 {
            stage.replace_controller()?;
        }
        site.change(change).await?;
        sleep(CHANGE_INTERVAL).await;
    }
    let changed = Instant::now();
    site.await_newest(stage.address, SETTLE_TIMEOUT).await?;
    let settled = changed.elapsed();
    let (right, wrong) = clients.stop().await;
    Ok(Figures { right, wrong, settled })
}

/// Under load, moves a route to another Service while no controller runs, `times` times. Returns a description of each
/// failed request.
///
/// The proxies already have the new Service, and no other route uses the old one. So the next controller has nothing to
/// add before it updates the route and removes the old Service.
///
/// # Errors
/// If the API server rejects a change, or a change is never served.
pub async fn move_route_without_controller(stage: &mut Stage, times: usize) -> Result<Vec<String>, Error> {
    let mut site = Site::build(stage).await?;
    let clients = Clients::start(stage.address, site.ca());
    for _ in 0..times {
        site.move_route("right", b'1').await?;
        site.await_newest(stage.address, SETTLE_TIMEOUT).await?;

        stage.cluster.kill(super::CONTROLLER);
        site.move_route(&objects::name(0), b'0').await?;
        stage.start_controller()?;
        site.await_newest(stage.address, SETTLE_TIMEOUT).await?;
    }
    let (_, failures) = clients.stop().await;
    Ok(failures)
}

impl Stage {
    fn replace_controller(&mut self) -> Result<(), Error> {
        self.cluster.kill(super::CONTROLLER);
        self.start_controller()
    }
}
