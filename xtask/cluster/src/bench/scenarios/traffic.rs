//! Scenarios for what people run: browsers' requests, access logs, policies and distant clients.

use std::time::Duration;

use super::{HTTP1, HTTP2_OVER_TLS};
use crate::bench::case::{Case, ENVOY, HAPROXY, NGINX, Scenario};
use crate::bench::metric::Metric::{Cpu, Peak, Scrape, SlowShare, Throughput, Transfer};
use crate::bench::runner::RUNS_FOR_TARGET;
use crate::bench::site::{Coding, Key, Policy, Protocol, Routes, Site};
use crate::bench::workload::{Connections, Workload};

/// The confidence interval of twelve rounds leaves out the two lowest and the two highest ratios.
const ROUNDS: u32 = 12;

pub(super) fn browser() -> Scenario {
    let http1 = Case::new("HTTP/1.1", HTTP1.for_browser(), Workload::Wrk).with_all_peers().with_floor();
    let load = Workload::H2load { connections: 16, streams: 4 };
    let http2 = Case::new("HTTP/2 over TLS", HTTP2_OVER_TLS.for_browser(), load).with_all_peers();
    Scenario {
        name: "browser",
        description: "A browser's request (13 fields, 1.3 KB with a 600-byte cookie), a response of 3 KB with ten fields, and an access\n\
                log in a file. HTTP/1.1 has 64 connections, and HTTP/2 has 16 with four streams each. The floor is a relay that parses\n\
                and logs nothing.",
        cases: vec![
            http1.at_most_times(Cpu, 0.8, NGINX).with_short_rounds().quick(),
            http2
                .at_most_times(Cpu, 0.85, NGINX)
                .at_most_times(Cpu, 0.9, HAPROXY)
                .at_most_times(Cpu, 0.3, ENVOY)
                .with_short_rounds()
                .quick(),
        ],
    }
}

pub(super) fn policies() -> Scenario {
    const WITHOUT: &str = "Portcullis without them";
    let site = Site { tokens: true, ..HTTP1.for_browser().with_policy(Policy::Guards) };
    let case = Case::new("JWT, allow list, rate limit, log", site, Workload::Wrk)
        .with_envoy()
        .compared_with(WITHOUT, |it| it.site = Site { policy: None, access_log: false, ..site })
        .at_most_times(Cpu, 0.25, ENVOY)
        .at_most_times(Cpu, 1.25, WITHOUT);
    Scenario {
        name: "policies",
        description: "The requests of `browser` over HTTP/1.1, with 1,000 RS256 tokens in turn, through JWT authentication, an IP allow\n\
                list, a local rate limit and the access log. Both proxies cache verified tokens. \"Without them\" gets the same\n\
                requests, and has none of the four.",
        cases: vec![case.with_rounds(ROUNDS).quick()],
    }
}

pub(super) fn compression() -> Scenario {
    let case = |name, coding| {
        let site = Site { download: 30_000, ..HTTP1.with_policy(Policy::Compression(coding)) };
        Case::new(name, site, Workload::Client(Connections::KeepAlive))
    };
    Scenario {
        name: "compression",
        description: "30 KB of HTML that differs for each request. The other proxies use the level that compresses as well as Portcullis.\n\
                HAProxy is left out, because its gzip has no such level.",
        cases: vec![
            case("gzip", Coding::Gzip).with_nginx().with_envoy().at_most_times(Cpu, 0.7, NGINX).quick(),
            case("Brotli", Coding::Brotli).with_envoy().at_most_times(Cpu, 1.0, ENVOY),
            case("Zstandard", Coding::Zstd).with_envoy().at_most_times(Cpu, 1.0, ENVOY),
        ],
    }
}

pub(super) fn balancing() -> Scenario {
    let case =
        Case::new("one slow endpoint", HTTP1.with_policy(Policy::LeastRequest), Workload::Fixed(2000.0));
    Scenario {
        name: "balancing",
        description: "Least request at 2,000 requests per second. Three endpoints take 4 ms and one 40 ms. Each serves eight requests at\n\
                once and queues the others. Portcullis, nginx and HAProxy compare all four endpoints, and Envoy two random ones.\n\
                The main figure is the slow endpoint's share of the requests. The p99 shows only whether it has a queue.",
        cases: vec![case.with_peers().at_most_times(SlowShare, 1.05, NGINX)],
    }
}

pub(super) fn transfers() -> Scenario {
    const ROUND_TRIP: Duration = Duration::from_millis(100);
    /// An idle proxy, and the 64 MiB of `window-growth-bytes`.
    const PEAK_MB: f64 = 95.0;
    // The rates are five times what fixed windows of 256 KiB and 1 MiB allow.
    let case = |name, site, megabytes_per_second| {
        Case::new(name, site, Workload::Transfer(ROUND_TRIP))
            .with_envoy()
            .at_least(Throughput, megabytes_per_second)
            .at_most(Peak, PEAK_MB)
    };
    let http3 = Site::new(Protocol::Http3).with_tls(Key::P256);
    Scenario {
        name: "transfers",
        description: "One transfer on a new connection with a round trip of 100 ms. MB/s is the rate of its second half. Envoy's HTTP/2 windows\n\
                are sized for large uploads: 16 MiB per stream, above the bandwidth-delay product of 1 Gbit/s, and 24 MiB per connection.\n\
                Portcullis has its default limits.",
        cases: vec![
            case("HTTP/2 upload of 64 MiB", Site { upload: 64 << 20, ..HTTP2_OVER_TLS }, 13.1)
                .at_most_times(Transfer, 1.1, ENVOY),
            case("HTTP/3 download of 128 MiB", Site { download: 128 << 20, ..http3 }, 52.4),
        ],
    }
}

pub(super) fn workers() -> Scenario {
    let site = Site { workers: 2, ..HTTP1.with_policy(Policy::RateLimit) };
    let case = Case::new("two workers", site, Workload::Wrk)
        .compared_with("one worker", |it| it.site.workers = 1)
        .compared_with("two workers, no limit", |it| it.site.policy = None);
    Scenario {
        name: "workers",
        description: "Small requests to one route, whose rate limit and metrics all workers share. Contention would show as more CPU time\n\
                per request. **Two workers share the two cores with the load generator and the backend**, so the request rate does not\n\
                show how the proxy scales, and the workers contend less than on cores of their own. Compare with \"no limit\".",
        cases: vec![case.with_rounds(RUNS_FOR_TARGET)],
    }
}

pub(super) fn metrics() -> Scenario {
    let case = Case::new("5,000 active routes", HTTP1.with_routes(Routes::Prefixes(5000)), Workload::Scrape);
    Scenario {
        name: "metrics",
        description: "One uncompressed scrape of `/metrics`, with `--limit metric-series` raised so that every route has its own series.\n\
                Metrics by route cannot be turned off, so their cost per request is part of every other scenario.",
        cases: vec![case.at_most(Scrape, 50.0)],
    }
}
