//! A route that changes while it is asked for.

use std::process::Command;
use std::thread;
use std::time::Duration;

use super::client::{self, Seen};
use super::stand::Stand;
use crate::bench::manifests;
use crate::bench::metric::{Metric, Sample};
use crate::bench::rig::write;
use crate::bench::statistics::late_growth;
use crate::measure;
use crate::process::Failure;

/// At 5 ms a change these are 12,000: an hour of a cluster in which three things change every second.
const ENDURANCE: Duration = Duration::from_secs(60);
/// How often memory is read meanwhile.
const READING: Duration = Duration::from_millis(250);

pub(super) fn follow(stand: &Stand<'_>, time: Duration) -> Result<Sample, Failure> {
    let seen = run(stand, &mut stand.client("follow", time), "")?;
    let mut sample = counts(&seen);
    sample.extend([(Metric::Mean, seen.mean), (Metric::P99, seen.p99), (Metric::Longest, seen.max)]);
    Ok(sample)
}

pub(super) fn toggle(stand: &Stand<'_>, time: Duration) -> Result<Sample, Failure> {
    stand.cost(|| run(stand, &mut stand.client("ask", time), "").map(|seen| seen.work(counts(&seen))))
}

pub(super) fn endure(stand: &Stand<'_>) -> Result<Sample, Failure> {
    let passing = manifests::passing(stand.backend.place.port);
    let mut resident = Vec::new();
    let seen = thread::scope(|scope| {
        // A rate that leaves the proxy's core time for the changes.
        let load = scope.spawn(|| run(stand, stand.client("ask", ENDURANCE).arg("-rate=5000"), &passing));
        while !load.is_finished() {
            resident.push(measure::resident(stand.proxy.pid()));
            thread::sleep(READING);
        }
        load.join().map_err(|_| Failure::other("a thread panicked"))?
    })?;
    let mut sample = counts(&seen);
    sample.extend(resident.last().map(|last| (Metric::Resident, *last)));
    sample.extend(late_growth(&resident).map(|growth| (Metric::Growth, growth * 100.0)));
    Ok(sample)
}

/// Runs a client that writes the changing route, and what else is to change with it.
fn run(stand: &Stand<'_>, command: &mut Command, besides: &str) -> Result<Seen, Failure> {
    let folder = &stand.proxy.place.folder;
    command.arg("-template").arg(write(folder.join("template"), manifests::changing() + besides)?);
    client::run(stand, command.arg("-file").arg(folder.join("manifests/changing.yaml")))
}

fn counts(seen: &Seen) -> Sample {
    [(Metric::Changes, seen.changes.into()), (Metric::Wrong, seen.wrong.into())].into()
}
