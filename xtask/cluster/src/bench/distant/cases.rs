//! The links, and what the browser does on them.

use serde::Serialize;
use xtask::process::Failure;

/// Of every link.
pub(super) const ROUND_TRIP_MILLISECONDS: u32 = 80;
/// Several times what a good result takes, and short enough for a run with many bad ones.
const TIMEOUT_SECONDS: u32 = 15;

/// The same in both directions.
#[derive(Clone, Copy)]
pub(super) struct Link {
    pub(super) megabits: u32,
    /// The queue, in percent of the bandwidth-delay product.
    queue_percent: u32,
    /// The share of packets that are lost at random.
    pub(super) loss: f64,
}

const LOSSY: Link = Link { megabits: 50, queue_percent: 100, loss: 0.005 };
const CLEAN: Link = Link { megabits: 100, queue_percent: 100, loss: 0.0 };
const SHALLOW: Link = Link { megabits: 50, queue_percent: 10, loss: 0.0 };
const SLOW: Link = Link { megabits: 10, queue_percent: 100, loss: 0.0 };

/// The type of the same name in `testing/bench/distant/distant.js`.
#[derive(Clone, Copy, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(super) enum Workload {
    /// `count` responses of `bytes` each, `parallel` at a time.
    Download {
        count: u32,
        parallel: u32,
        bytes: u32,
    },
    Upload {
        bytes: u32,
    },
    /// One download beside a competing TCP flow, until the timeout.
    EndlessDownload,
    /// A page of assets, until it has loaded.
    Page,
    /// A page of images, until the script behind them has run.
    Script,
}

/// What the proxy's CPU time is divided by.
#[derive(Clone, Copy)]
pub(super) enum CpuUnit {
    Megabyte,
    Requests(u32),
}

pub(super) struct Case {
    pub(super) name: &'static str,
    pub(super) link: Link,
    pub(super) workload: Workload,
    pub(super) timeout_seconds: u32,
    /// Set if the report shows the proxy's CPU time in this case.
    pub(super) cpu_unit: Option<CpuUnit>,
    /// Whether the report shows the longest pause of a download, which tells if streams take turns.
    pub(super) shows_pause: bool,
}

const DOWNLOAD: Workload = Workload::Download { count: 1, parallel: 1, bytes: 20_000_000 };
const PARALLEL_DOWNLOADS: Workload = Workload::Download { count: 12, parallel: 12, bytes: 2_000_000 };
/// Fewer than the 1,000 requests after which nginx closes a connection.
const SMALL_REQUESTS: u32 = 900;
const SMALL_DOWNLOADS: Workload = Workload::Download { count: SMALL_REQUESTS, parallel: 50, bytes: 100 };

pub(super) const CASES: &[Case] = &[
    Case::new("20 MB down, lossy", LOSSY, DOWNLOAD),
    Case::new("20 MB up, clean", CLEAN, Workload::Upload { bytes: 20_000_000 }),
    Case::new("a page of 50 assets, lossy", LOSSY, Workload::Page),
    Case::new("a script behind 30 images, slow", SLOW, Workload::Script),
    Case { shows_pause: true, ..Case::new("12 parallel downloads, lossy", LOSSY, PARALLEL_DOWNLOADS) },
    Case { cpu_unit: Some(CpuUnit::Megabyte), ..Case::new("20 MB down, clean", CLEAN, DOWNLOAD) },
    Case::new("20 MB down, shallow", SHALLOW, DOWNLOAD),
    Case { timeout_seconds: 8, ..Case::new("beside a TCP flow, clean", CLEAN, Workload::EndlessDownload) },
    Case {
        cpu_unit: Some(CpuUnit::Requests(SMALL_REQUESTS)),
        ..Case::new("900 small requests, clean", CLEAN, SMALL_DOWNLOADS)
    },
];

impl Link {
    pub(super) fn bytes_per_second(self) -> u32 {
        self.megabits * 1_000_000 / 8
    }

    pub(super) fn queue_bytes(self) -> u32 {
        let bandwidth_delay_product = self.bytes_per_second() / 1000 * ROUND_TRIP_MILLISECONDS;
        bandwidth_delay_product / 100 * self.queue_percent
    }
}

impl Workload {
    /// The backend's page in which the workload runs.
    pub(super) fn path(self) -> &'static str {
        match self {
            Workload::Page => "/assets",
            Workload::Script => "/script-behind-images",
            Workload::Download { .. } | Workload::Upload { .. } | Workload::EndlessDownload => "/",
        }
    }
}

impl Case {
    const fn new(name: &'static str, link: Link, workload: Workload) -> Case {
        Case { name, link, workload, timeout_seconds: TIMEOUT_SECONDS, cpu_unit: None, shows_pause: false }
    }
}

/// The cases whose name contains one of the texts, or all if there is none.
pub(super) fn select<'c>(cases: &'c [Case], texts: &[String]) -> Result<Vec<&'c Case>, Failure> {
    for text in texts {
        if !cases.iter().any(|case| case.name.contains(text)) {
            let names: Vec<&str> = cases.iter().map(|case| case.name).collect();
            return Err(Failure::Other(format!("no case has `{text}` in its name:\n{}", names.join("\n"))));
        }
    }

    let is_selected = |case: &&Case| texts.is_empty() || texts.iter().any(|text| case.name.contains(text));
    Ok(cases.iter().filter(is_selected).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_is_a_share_of_the_bandwidth_delay_product() {
        assert_eq!(
            [LOSSY, CLEAN, SHALLOW, SLOW].map(Link::queue_bytes),
            [500_000, 1_000_000, 50_000, 100_000]
        );
    }

    #[test]
    fn every_text_must_select_a_case() {
        let selected = select(CASES, &["shallow".into(), "MB up".into()]).unwrap();
        let names: Vec<&str> = selected.iter().map(|case| case.name).collect();
        assert_eq!(names, ["20 MB up, clean", "20 MB down, shallow"]);
        assert!(select(CASES, &["shallow".into(), "deep".into()]).is_err());
    }
}
