//! Measures CPU and memory of the controller and its data plane in an idle cluster.

use std::path::Path;
use std::time::Duration;

use portcullis_cluster_testing::bench::Stage;
use portcullis_cluster_testing::conformance::Engine;
use tokio::time::sleep;
use xtask::process::Failure;
use xtask::tools::{self, CURL, IP};

use crate::bench::metric::{Metric, Sample};
use crate::cluster::block_on;
use crate::measure::{self, CpuSnapshot};

/// Until the last statuses have come back through the watches.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// Long enough for several renewals of the lease.
const IDLE_TIME: Duration = Duration::from_secs(20);

pub(super) fn run_once(program: &Path, routes: usize) -> Result<Sample, Failure> {
    tools::need(&[CURL, IP])?;
    block_on(async {
        let stage = Stage::set("at-rest", Some(program.to_owned()), Engine::Native, routes)
            .await
            .map_err(Failure::other)?;
        sleep(SETTLE_TIME).await;
        let before = CpuSnapshot::of(stage.controller().map_err(Failure::other)?);
        sleep(IDLE_TIME).await;
        let pid = stage.controller().map_err(Failure::other)?;
        let busy = CpuSnapshot::of(pid).since(&before).total.div_duration_f64(IDLE_TIME);
        if busy == 0.0 {
            return Err(Failure::other("the controller has not even renewed its lease"));
        }
        Ok([
            (Metric::Busy, busy * 100.0),
            (Metric::Resident, measure::resident(pid)),
            (Metric::Anonymous, measure::anonymous_resident(pid)),
        ]
        .into())
    })?
}
