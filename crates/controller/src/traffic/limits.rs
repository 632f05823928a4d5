//! The limits on reading the traffic of proxies.

use std::time::Duration;

/// How long a view waits for the proxies that are being read. What arrives later is in its next report.
pub(super) const READ_WAIT: Duration = Duration::from_millis(800);

/// The shortest pause between two readings of a proxy. It is below one second, the interval at which a chart asks.
pub(super) const MIN_PAUSE: Duration = Duration::from_millis(500);
/// The longest pause between two readings of a proxy.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(30);
/// The pause is this many times the longer of what the proxy took to respond, and what this process needs to decode all
/// proxies' responses. So neither spends more than about 5 % of a thread.
pub(super) const PAUSE_FACTOR: u32 = 20;
/// The least that a proxy's response is taken to cost this process. It limits the requests of all fleets to 50 a second.
pub(super) const MIN_DECODING_TIME: Duration = Duration::from_millis(1);
/// A reading this old is not current, and what a proxy has counted since then is not added, since it would be a spike.
pub(super) const STALE_AFTER: Duration = Duration::from_secs(90);
/// How long all of an Envoy's requests in flight count after a reading.
///
/// Envoy does not say whether they wait, so views infer that when none finishes, which an older reading would feign.
/// After this time, only the requests count whose backend had finished none.
pub(super) const IN_FLIGHT_VALIDITY: Duration = Duration::from_secs(5);

/// The most proxies that are read at once. Each may need a buffer for the largest response.
pub(super) const CONCURRENT_READS: usize = 8;
/// The most proxies of one fleet that are read at once, so that one fleet cannot delay the others.
pub(super) const CONCURRENT_READS_PER_FLEET: usize = 2;
/// The most proxies of one fleet that are read at all.
pub(super) const MAX_PROXIES: usize = 200;

/// The most series in one proxy's response. Each takes about 1 KB.
pub(super) const MAX_SERIES: usize = 10_000;
/// The most counts of connections, hosts and rejected requests in one proxy's response, and in a fleet's sums.
pub(super) const MAX_OUTCOME_KEYS: usize = 20_000;

/// The longest error of an endpoint that a proxy may report, in bytes.
pub(super) const MAX_CAUSE_BYTES: usize = 512;

/// The most series of all proxies of one fleet together.
pub(super) const MAX_FLEET_SERIES: usize = 50_000;
/// The most reason codes of a series' failures, and of its refusals.
pub(super) const MAX_REASONS: usize = 32;
/// The longest reason code, in bytes.
pub(super) const MAX_REASON_BYTES: usize = 32;
/// The most hosts of a fleet's unmatched requests that are counted by name. The others are counted together.
pub(super) const MAX_UNMATCHED_HOSTS: usize = 256;
/// The longest host that a proxy may report, in bytes: the limit of a DNS name.
pub(super) const MAX_HOST_BYTES: usize = 253;
/// The highest count that is believed: a year at nine million requests a second. Sums of such counts do not overflow.
pub(super) const MAX_COUNT: u64 = 1 << 48;
