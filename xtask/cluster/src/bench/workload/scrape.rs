//! Times a scrape of `/metrics` when every route has had a request.

use std::io::{self, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use xtask::process::Failure;

use super::PreparedWorkload;
use super::testbed::Testbed;
use crate::bench::harness::local;
use crate::bench::metric::{Metric, Sample};
use crate::bench::server::{get, send_get};

/// More than the response needs, in bytes.
const BUFFER_BYTES: usize = 32 << 20;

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
    let (response, took) = scrape(admin).map_err(Failure::other)?;
    if !String::from_utf8_lossy(&response).contains(&format!("\nportcullis_http_series {routes}\n")) {
        return Err(Failure::Other(format!("not all {routes} routes have metrics of their own")));
    }
    Ok([(Metric::Scrape, took.as_secs_f64() * 1e3)].into())
}

/// The response, and the time from connecting until its last byte.
fn scrape(admin: u16) -> io::Result<(Vec<u8>, Duration)> {
    // Written once, so that the client's page faults are not timed.
    let mut response = std::hint::black_box(vec![1; BUFFER_BYTES]);
    response.clear();
    let began = Instant::now();
    send_get(TcpStream::connect(local(admin))?, "/metrics", "Host: localhost")?.read_to_end(&mut response)?;
    Ok((response, began.elapsed()))
}
