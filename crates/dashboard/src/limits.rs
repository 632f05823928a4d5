//! How much a page shows, and how much the charts remember.

use std::time::Duration;

/// The most rows on one page of a list.
pub(crate) const PAGE_ROWS: usize = 50;
/// The most hosts on the overview page. They are few, so that the problems and the charts below them stay in view.
pub(crate) const PAGE_HOSTS: usize = 15;
/// The most names in a table cell, such as the routes of a backend. The rest are only counted.
pub(crate) const CELL_ITEMS: usize = 3;
/// The endpoints that are listed for one backend, the least healthy first.
pub(crate) const BACKEND_ENDPOINTS: usize = 10;
/// The problems that a page lists before it shows only one for each code.
pub(crate) const UNGROUPED_PROBLEMS: usize = 5;

/// The changes on one page.
pub(crate) const PAGE_CHANGES: usize = 10;
/// The objects that are listed for one change.
pub(crate) const CHANGE_OBJECTS: usize = 10;
/// A page starts no comparison after this long. Each takes as long as `portcullis diff`.
pub(crate) const COMPARISON_TIME: Duration = Duration::from_secs(1);
/// The longest text of one comparison, in bytes.
pub(crate) const MAX_COMPARISON_BYTES: usize = 16 * 1024;
/// A problem links to the configuration changes that were made at most this long before it began.
pub(crate) const SUSPECT_CHANGE_AGE: Duration = Duration::from_secs(120);

/// The Gateways on one page of the map.
pub(crate) const MAP_GATEWAYS: usize = 5;
/// The listeners of a Gateway on the map.
pub(crate) const MAP_LISTENERS: usize = 6;
/// The routes of a listener on the map.
pub(crate) const MAP_ROUTES: usize = 5;

/// How far back a chart goes.
pub(crate) const CHART_WINDOW: Duration = Duration::from_secs(120);
/// The least time that the figures of a table row cover. It is below the script's refresh interval of five seconds.
pub(crate) const MIN_ROW_INTERVAL: Duration = Duration::from_secs(4);
/// How many of the busiest routes and backends have their history kept while their charts are closed.
pub(crate) const REMEMBERED_SUBJECTS: usize = 200;
/// The least time between samples. It is below the script's interval of one second, so that jitter skips none.
pub(crate) const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(800);
/// After this long without a sample a chart starts again: one point would otherwise average over the whole gap.
pub(crate) const MAX_SAMPLE_INTERVAL: Duration = Duration::from_secs(15);
/// The routes whose charts are remembered at once.
pub(crate) const MAX_CHARTED_ROUTES: usize = 32;
