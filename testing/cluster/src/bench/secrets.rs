//! The controller's memory use for Secrets that nothing references, with one Secret that a Gateway does reference.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::{
    CONTROLLER, READY_TIMEOUT, Stage,
    objects::{self, Kind},
    settling,
};
use crate::Error;

/// The number of 4-character base64 groups that encode 10 KiB.
const BASE64_GROUPS: usize = 10 * 1024 / 3;

/// How long the controller is left alone before its memory is read.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// The controller's resident memory, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    /// Before the Secrets.
    pub before: u64,
    /// After the Secrets were created.
    pub after: u64,
    /// After the controller was restarted with the Secrets present.
    pub restarted: u64,
}

/// Reads the controller's memory before and after creating `secrets` Secrets of 10 KiB each.
///
/// # Errors
/// If the API server rejects a request, or the controller does not restart.
pub async fn measure(stage: &mut Stage, secrets: usize) -> Result<Figures, Error> {
    let referenced = objects::certificate("served");
    stage.create(Kind::Secret, [referenced]).await?;
    stage.create(Kind::Gateway, [objects::tls_gateway("tls", "served")]).await?;
    stage.cluster.wait(&["gateway", "tls"], "condition=Programmed")?;
    let before = stage.resident_memory().await?;
    let data = "QUFB".repeat(BASE64_GROUPS);
    let secret =
        |number: usize| json!({"metadata": {"name": format!("unrelated-{number}")}, "data": {"key": data}});
    stage.create(Kind::Secret, (0..secrets).map(secret)).await?;
    stage.await_new_route("later").await?;
    let after = stage.resident_memory().await?;
    stage.restart_controller().await?;
    stage.await_new_route("latest").await?;
    let restarted = stage.resident_memory().await?;
    Ok(Figures { before, after, restarted })
}

impl Stage {
    /// Creates a route and waits until the controller has written its status.
    async fn await_new_route(&self, route: &str) -> Result<(), Error> {
        self.create(Kind::HttpRoute, [objects::route(route, &objects::name(0))]).await?;
        settling::all_settled(self, READY_TIMEOUT).await
    }

    async fn restart_controller(&mut self) -> Result<(), Error> {
        self.cluster.kill(CONTROLLER);
        self.start_controller()
    }

    async fn resident_memory(&self) -> Result<u64, Error> {
        sleep(IDLE_TIME).await;
        let absent = || Error::Measurement("the controller is not running".to_owned());
        self.cluster.resident_memory(CONTROLLER).ok_or_else(absent)
    }
}
