//! From the start of a process until it says that it is ready, and whether it is.

use crate::bench::case::Contestant;
use crate::bench::metric::{Metric, Sample};
use crate::bench::rig::Rig;
use crate::bench::server::{Server, get};
use crate::bench::site::BODY;
use crate::measure;
use crate::process::Failure;

/// One route of so many is asked for, the last one first: it is the likeliest to be late.
const ONE_OF: usize = 50;

pub(super) fn turn(rig: &Rig, who: &Contestant) -> Result<Sample, Failure> {
    let (backend, requests) = (Server::backend(rig, &who.site)?, who.site.requests());
    let proxy = Server::proxy(rig, who, backend.place.port)?;
    let asked = requests.lines().rev().step_by(ONE_OF).filter_map(|line| line.split_once(' '));
    let wrong =
        asked.filter(|(host, path)| !get(proxy.place.port, host, path).is_ok_and(|body| body == BODY));
    Ok(Sample::from([
        (Metric::Wrong, wrong.count() as f64),
        (Metric::Start, proxy.start.as_secs_f64()),
        (Metric::Resident, measure::resident(proxy.pid())),
    ]))
}
