//! The limits on collecting the proxies' traffic figures for the dashboard.
//!
//! A *reading* is one request for a proxy's counters. A *series* is the figures for one route and backend. A *fleet* is the proxy pods
//! of one Gateway or GatewayClass. The limits on sizes protect the controller's memory, since a pod's response cannot be trusted.

use std::time::Duration;

/// How long the dashboard waits for the proxies that are being read. A response that comes later goes into the next report.
pub(super) const READ_WAIT: Duration = Duration::from_millis(800);

/// The shortest pause between two readings of a proxy. It is below one second, because the dashboard's charts ask once a second.
pub(super) const MIN_PAUSE: Duration = Duration::from_millis(500);
/// The longest pause between two readings of a proxy.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(30);
/// The pause between two readings is this many times their cost, so that readings take at most about 5 % of a thread. The cost is the
/// time that the proxy took to respond, or the time that we need to decode the responses of all proxies, whichever is longer.
pub(super) const PAUSE_FACTOR: u32 = 20;
/// The least time that decoding one response is assumed to take. Together with `PAUSE_FACTOR`, this limits us to 50 requests a second
/// over all fleets.
pub(super) const MIN_DECODING_TIME: Duration = Duration::from_millis(1);
/// After this time, a reading is outdated. The next reading then only serves as a new baseline, because adding everything that the proxy
/// has counted meanwhile would show as a spike.
pub(super) const STALE_AFTER: Duration = Duration::from_secs(90);
/// For how long after a reading all of an Envoy's requests in flight are shown.
///
/// Envoy does not say whether requests are stuck, so the dashboard infers that if requests are in flight and none finishes. Between two
/// readings none seems to finish, so an old reading would look like stuck requests. After this time, we therefore show only the requests
/// whose backend had finished none between the last two readings.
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
/// The most distinct reason codes that a series keeps for its failed requests. The same limit applies to its refused requests.
pub(super) const MAX_REASONS: usize = 32;
/// The longest reason code, in bytes.
pub(super) const MAX_REASON_BYTES: usize = 32;
/// Requests that match no route are counted by their host, for at most this many hosts in a fleet. All other hosts are
/// counted together.
pub(super) const MAX_UNMATCHED_HOSTS: usize = 256;
/// The longest host that a proxy may report, in bytes: the limit of a DNS name.
pub(super) const MAX_HOST_BYTES: usize = 253;
/// The highest count that we accept: a year at nine million requests a second. Sums of such counts do not overflow.
pub(super) const MAX_COUNT: u64 = 1 << 48;
