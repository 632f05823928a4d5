//! Times a scrape of `/metrics` when every route has had a request.

use std::time::Instant;

use super::PreparedWorkload;
use super::testbed::Testbed;
use crate::bench::metric::{Metric, Sample};
use crate::bench::server::get;
use crate::process::Failure;

pub(super) fn prepare(testbed: Testbed<'_>) -> Result<PreparedWorkload<'_>, Failure> {
    let requests = testbed.site.requests();
    for (host, path) in requests.lines().filter_map(|line| line.split_once(' ')) {
        get(testbed.proxy.slot.port, host, path).map_err(Failure::other)?;
    }
    let routes = requests.lines().count();
    Ok(PreparedWorkload::new(move || run_once(&testbed, routes)))
}

fn run_once(testbed: &Testbed<'_>, routes: usize) -> Result<Sample, Failure> {
    let admin = testbed.proxy.admin.ok_or_else(|| Failure::other("the proxy has no admin endpoint"))?;
    let began = Instant::now();
    let metrics = get(admin, "localhost", "/metrics").map_err(Failure::other)?;
    let took = began.elapsed();
    if !metrics.contains(&format!("\nportcullis_http_series {routes}\n")) {
        return Err(Failure::Other(format!("not all {routes} routes have metrics of their own")));
    }
    Ok([(Metric::Scrape, took.as_secs_f64() * 1e3)].into())
}
