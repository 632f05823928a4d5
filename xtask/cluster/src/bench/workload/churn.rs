//! Workloads that change a route while it receives requests.
//!
//! They run the load generator in `testing/bench/load`: its `ask` command sends requests, and `follow` times how
//! long each route change takes to be served.

use std::process::Command;
use std::thread;
use std::time::Duration;

use xtask::process::Failure;

use super::client::{self, ClientReport};
use super::testbed::Testbed;
use crate::bench::harness::write;
use crate::bench::manifests;
use crate::bench::metric::{Metric, Sample};
use crate::bench::statistics::late_growth;
use crate::measure;

/// With a change every 5 ms this gives 12,000 changes, as many as an hour in a cluster with three changes a second.
const ENDURANCE: Duration = Duration::from_secs(60);
/// The interval between memory samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn time_changes(testbed: &Testbed<'_>, time: Duration) -> Result<Sample, Failure> {
    let report = run(testbed, &mut testbed.client("follow", time), "")?;
    let mut sample = counts(&report);
    sample.extend([(Metric::Mean, report.mean), (Metric::P99, report.p99), (Metric::Longest, report.max)]);
    Ok(sample)
}

pub(super) fn saturate_during_changes(testbed: &Testbed<'_>, time: Duration) -> Result<Sample, Failure> {
    testbed.cost(|| {
        run(testbed, &mut testbed.client("ask", time), "").map(|report| report.work(counts(&report)))
    })
}

pub(super) fn endurance(testbed: &Testbed<'_>) -> Result<Sample, Failure> {
    let transient = manifests::transient(testbed.backend.slot.port);
    let mut resident = Vec::new();
    let report = thread::scope(|scope| {
        // A rate that leaves the proxy's core time for the changes.
        let load =
            scope.spawn(|| run(testbed, testbed.client("ask", ENDURANCE).arg("-rate=5000"), &transient));
        while !load.is_finished() {
            resident.push(measure::resident(testbed.proxy.pid()));
            thread::sleep(SAMPLE_INTERVAL);
        }
        load.join().map_err(|_| Failure::other("a thread panicked"))?
    })?;
    let mut sample = counts(&report);
    sample.extend(resident.last().map(|last| (Metric::Resident, *last)));
    sample.extend(late_growth(&resident).map(|growth| (Metric::Growth, growth * 100.0)));
    Ok(sample)
}

/// Runs a client that keeps rewriting the changing route, together with the manifests in `extra_manifests`.
fn run(testbed: &Testbed<'_>, command: &mut Command, extra_manifests: &str) -> Result<ClientReport, Failure> {
    let folder = &testbed.proxy.slot.folder;
    command
        .arg("-template")
        .arg(write(folder.join("template"), manifests::changing(testbed.site) + extra_manifests)?);
    client::run(testbed, command.arg("-file").arg(folder.join("manifests/changing.yaml")))
}

fn counts(report: &ClientReport) -> Sample {
    [(Metric::Changes, report.changes.into()), (Metric::Incorrect, report.wrong.into())].into()
}
