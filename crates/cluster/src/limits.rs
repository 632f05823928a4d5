//! The timeouts, intervals and other limits on reading a cluster, each with its reason.
//!
//! The comments use these terms:
//!
//! - A changed object is *deferred* (held back) while we read the objects that it refers to, so that a route does not take effect
//!   before its Service is known. Then it is *delivered* to the rest of the controller.
//! - The *initial sync* is the first complete read of the cluster.
//! - A *probe* is a cheap request that tests whether the connections to the API server still work.
//! - A request is *throttled* if the API server responds with 429, because we send too many requests. A *rejection* is such a
//!   response.

use std::ops::RangeInclusive;
use std::time::Duration;

/// How long an object is deferred while the objects that it refers to are read. It waits longer only if they cannot be read. The
/// object's previous version is served meanwhile.
pub(crate) const MAX_DEFERRAL: Duration = Duration::from_millis(500);
/// How long an object is deferred during the initial sync, when thousands of Secrets may have to be read. The time is
/// extended while reads are still waiting for a response.
pub(crate) const MAX_DEFERRAL_AT_START: Duration = Duration::from_secs(10);
/// How long the initial sync waits for a namespace that we may not read, before the other namespaces are served without it.
///
/// A denial can be temporary: a starting API server denies every request, and Helm takes a moment to create the Roles. This time is
/// longer than both.
pub(crate) const MAX_DENIAL_AT_START: Duration = Duration::from_secs(30);
/// How long the initial sync waits for a kind that is not essential, while the API server fails to serve it.
pub(crate) const MAX_FAILURE_AT_START: Duration = Duration::from_secs(5);
/// Before a new route is delivered, we list the policies or ReferenceGrants of its namespace. If routes arrive in a burst, we pause
/// this long between two such lists, so that many routes share one list.
pub(crate) const SHARED_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A deletion is deferred while the objects that refer to the deleted object are read again, because they may no longer
/// refer to it. If there are more of them than this, the deletion is delivered immediately.
pub(crate) const MAX_REFERRERS_TO_CONFIRM: usize = 64;
/// The first backoff after a failure. A restarting API server is back within seconds.
pub(crate) const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
/// The longest backoff, before jitter. It bounds the delay in catching up.
pub(crate) const MAX_BACKOFF: Duration = Duration::from_secs(8);
/// The longest backoff while the API server is unreachable. It is shorter, since retries then put no load on it.
pub(crate) const MAX_BACKOFF_UNREACHABLE: Duration = Duration::from_secs(2);
/// The first backoff after a failed read of a single object.
pub(crate) const INITIAL_READ_BACKOFF: Duration = Duration::from_millis(20);
/// The timeout of one read.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a deletion is remembered, so that a late response to a read cannot bring the object back. No response is in flight or
/// queued for this long.
pub(crate) const TOMBSTONE_TTL: Duration = Duration::from_secs(30);
/// How long a streaming list may be idle before we fall back to a paginated list. An API server without streaming lists ignores that
/// option and opens a plain watch, so the end of the list would never come.
pub(crate) const STREAMING_LIST_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of objects in a page of a list, as in client-go.
pub(crate) const LIST_PAGE_SIZE: u32 = 500;
/// The most levels of objects and lists in one object. It is the limit of `serde_json`.
pub(crate) const MAX_OBJECT_DEPTH: usize = 127;
/// If an object cannot be decoded as a whole, its parts are decoded one by one, down to this level of nesting. We need the parts that
/// say which traffic the object covers. The deepest of them is `spec.rules[0].matches[0].headers[0].value`.
pub(crate) const SALVAGE_DEPTH: usize = 8;
/// After how many seconds the API server is asked to end a watch, as in client-go. It varies, so that watches do not
/// reopen together.
pub(crate) const WATCH_SECONDS: RangeInclusive<u32> = 300..=600;
/// A watch that is silent for this long is reopened, since the API server should have ended it.
pub(crate) const QUIET_WATCH_TIMEOUT: Duration = Duration::from_secs(630);
/// A watch that should get a bookmark (an event that only carries a resource version) every minute is reopened once it is
/// silent for this long.
pub(crate) const BOOKMARK_TIMEOUT: Duration = Duration::from_secs(90);
/// The time between two probes of the connection.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The shortest time between two probes. We send an extra probe before we accept a proxy's connection or acquire the
/// leader's Lease. This interval keeps many such events from causing a flood of probes.
pub(crate) const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// How long a probe waits for its response. If it times out, every watch is reopened. So this must be long enough even for a busy API
/// server.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection is idle before TCP keepalive tests it. The tests keep NAT entries alive. They also detect the death of an API
/// server instance other than the one that our probes are connected to.
pub(crate) const TCP_KEEPALIVE_IDLE: Duration = Duration::from_secs(25);
/// The time between two TCP keepalive tests that get no response.
pub(crate) const TCP_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// After this many TCP keepalive tests without a response, the connection fails.
pub(crate) const TCP_KEEPALIVE_RETRIES: u32 = 4;
/// The initial limit on concurrent requests. It is low enough that two replicas together stay within even a small
/// allowance of the API server's rate limiter (API Priority and Fairness).
pub(crate) const INITIAL_CONCURRENCY: usize = 4;
/// The highest limit on concurrent requests. The limit grows to this while the API server throttles no request.
pub(crate) const MAX_CONCURRENCY: usize = 32;
/// How long a request without a response counts towards the limit on concurrent requests.
pub(crate) const MAX_SLOT_TIME: Duration = Duration::from_secs(1);
/// The most requests in a second, not counting the Lease and the probes. At this rate, writing 5,000 statuses takes 20 seconds.
pub(crate) const MAX_REQUESTS_PER_SECOND: u32 = 250;
/// How long no request is sent after a rejection. Rejections must be kept rare, because the API server doubles its `Retry-After` once
/// it rejects three requests a second, counted over all clients.
pub(crate) const THROTTLED_PAUSE: Duration = Duration::from_secs(1);
/// The longest wait before the limit on concurrent requests grows by one. The wait gets this long after repeated rejections.
/// Raising the limit too far costs a rejection and so a `THROTTLED_PAUSE`. This wait is several times as long, so that little
/// time is lost in pauses.
pub(crate) const MAX_GROWTH_INTERVAL: Duration = Duration::from_secs(5);
/// How long after a rejection we still count as throttled.
pub(crate) const THROTTLING_MEMORY: Duration = Duration::from_secs(30);
/// The shortest wait before a request is repeated, and the wait if the response names none.
pub(crate) const DEFAULT_RETRY_AFTER: Duration = Duration::from_secs(1);
/// The longest `Retry-After` that is obeyed. The API server's own is at most 32 seconds.
pub(crate) const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);
/// How long a throttled request is retried. After that it fails, and a watch that needed it counts as out of date.
pub(crate) const THROTTLED_RETRY_TIME: Duration = Duration::from_secs(8);
/// How long a request is retried while the API server says that the resource is unavailable. That happens just after a CRD is created,
/// until the API server has filled its cache, which takes less than this time.
pub(crate) const UNAVAILABLE_RETRY_TIME: Duration = Duration::from_secs(2);
/// A watch that ends sooner than this is reopened with backoff.
pub(crate) const MIN_WATCH_DURATION: Duration = Duration::from_secs(1);
/// How long the API server may be silent before we give a connection up. client-go notices a dead connection within 45 s, and we are
/// no slower.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(40);
/// If a request gets no response for this long and then fails, the idle connections are discarded too, since they are probably dead.
/// It is shorter than [`READ_TIMEOUT`], so that a read which times out has this effect.
pub(crate) const SUSPECT_AFTER: Duration = Duration::from_secs(4);
/// How long we wait for a probe, and for watches that are reconnecting, before we acquire the Lease or accept a proxy.
pub(crate) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);
/// How often an outage that lasts is logged again.
pub(crate) const OUTAGE_REMINDER_INTERVAL: Duration = Duration::from_secs(300);
/// How long after an outage other errors still count as part of it. A starting API server denies every request until
/// it has loaded its RBAC roles.
pub(crate) const OUTAGE_SETTLING_TIME: Duration = Duration::from_secs(30);
/// How often a token file is read again, as in client-go. The kubelet replaces a token minutes before it expires.
pub(crate) const TOKEN_FILE_INTERVAL: Duration = Duration::from_secs(60);
/// How long before its expiry a credential is refreshed, to allow for clock skew and requests in flight.
pub(crate) const CREDENTIAL_EXPIRY_MARGIN: Duration = Duration::from_secs(10);
/// The minimum time between two refreshes, so that a failing plugin is not run for every request.
pub(crate) const MIN_CREDENTIAL_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a credential plugin may run without a terminal. Long enough for a login in a browser.
pub(crate) const EXEC_PLUGIN_TIMEOUT: Duration = Duration::from_secs(300);
/// The discovery interval when no CRD has changed. Built-in kinds can appear or disappear when the API server
/// restarts.
pub(crate) const DISCOVERY_INTERVAL: Duration = Duration::from_secs(60);
/// The delays between discovery requests after a CRD change. A new CRD is served only some time after it is
/// created.
pub(crate) const DISCOVERY_AFTER_CHANGE: [Duration; 7] = [
    Duration::ZERO,
    Duration::from_millis(250),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
    Duration::from_secs(8),
];
/// How long API discovery may disagree with a kind's own endpoint about whether the kind is served, before that is reported as a
/// problem. They disagree for a moment whenever a CRD is created or deleted, because that happens in steps. In a cluster
/// with several API servers, those also wait 5 s for each other before they serve a new CRD.
pub(crate) const UNSERVED_GRACE: Duration = Duration::from_secs(10);
/// The maximum number of messages processed for one batch of changes, so that a flood of messages cannot delay the batch indefinitely.
pub(crate) const MAX_MESSAGES_PER_BATCH: usize = 512;
/// The capacity of the message queue. When it is full, senders wait and unread events stay with the API server.
pub(crate) const MESSAGE_QUEUE_CAPACITY: usize = 1024;
