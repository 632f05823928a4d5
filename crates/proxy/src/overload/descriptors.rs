//! Counts the open file descriptors, so that the proxy can shed load before it reaches `RLIMIT_NOFILE`. That limit is per
//! process, so the counts are statics.
//!
//! Each socket to a client or endpoint counts itself, through a `CountedSocket`. All other descriptors are counted now and
//! then, by listing `/dev/fd`.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit};

use super::lock;
use super::pressure::{DESCRIPTORS_FOR_TRAFFIC_PERCENT, percent_of};
use super::socket_buffers::ReceiveBuffer;

/// With more sockets than this, the descriptors are not listed. That would take too long, and the descriptors that are
/// not sockets hardly matter then.
const MAX_LISTED_SOCKETS: usize = 1024;

/// How often a new connection to an endpoint checks for a free descriptor.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// How many times it checks before it gives up. That leaves enough time for idle connections to be closed to make room.
const ROOM_CHECKS: usize = 100;

/// For this long after a connection has waited for a descriptor, timeouts are attributed to that wait.
const WAIT_ATTRIBUTION_TIME: Duration = Duration::from_secs(1);

static SOCKETS: AtomicUsize = AtomicUsize::new(0);
static OTHERS: AtomicUsize = AtomicUsize::new(0);
static LIMIT: AtomicUsize = AtomicUsize::new(usize::MAX);
/// When a connection to an endpoint last found no descriptor.
static LAST_WAIT: Mutex<Option<Instant>> = Mutex::new(None);

/// The descriptors of the process at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Descriptors {
    /// The descriptors of connections with clients and endpoints.
    pub(super) sockets: usize,
    /// The descriptors of listeners, files and everything else.
    pub(super) others: usize,
    /// The soft `RLIMIT_NOFILE`.
    pub(super) limit: usize,
}

impl Descriptors {
    pub(crate) fn now() -> Descriptors {
        Descriptors {
            sockets: SOCKETS.load(Ordering::Relaxed),
            others: OTHERS.load(Ordering::Relaxed),
            limit: LIMIT.load(Ordering::Relaxed),
        }
    }

    pub(super) fn open(self) -> usize {
        self.sockets + self.others
    }

    /// How many sockets the limit has room for.
    pub(crate) fn capacity(self) -> usize {
        self.limit.saturating_sub(self.others)
    }

    /// Whether a new connection to an endpoint may take a descriptor.
    fn has_room(self) -> bool {
        self.sockets < percent_of(self.capacity(), DESCRIPTORS_FOR_TRAFFIC_PERCENT)
    }

    /// Whether connections to endpoints are being delayed for lack of a descriptor, or just have been. A timeout may then be
    /// due to that delay, and must not be blamed on the endpoint.
    #[cold]
    pub(crate) fn are_connections_delayed() -> bool {
        let last_wait = *lock(&LAST_WAIT);
        !Descriptors::now().has_room()
            || last_wait.is_some_and(|waited_at| waited_at.elapsed() < WAIT_ATTRIBUTION_TIME)
    }
}

/// Counts a socket to a client or an endpoint until it is dropped.
#[derive(Debug)]
pub(crate) struct CountedSocket {
    pub(crate) receive_buffer: ReceiveBuffer,
}

impl CountedSocket {
    /// Counts a socket that is open already.
    pub(crate) fn new() -> CountedSocket {
        SOCKETS.fetch_add(1, Ordering::Relaxed);
        CountedSocket { receive_buffer: ReceiveBuffer::Default }
    }

    /// Counts a socket that is about to be opened. `None` if that would take one of the last descriptors, which are
    /// kept for the admin address and the configuration.
    pub(crate) async fn reserve() -> Option<CountedSocket> {
        for _ in 0..ROOM_CHECKS {
            if Descriptors::now().has_room() {
                return Some(CountedSocket::new());
            }
            note_wait();
            // Boxed, so that connecting does not pay for the size of this future.
            Box::pin(tokio::time::sleep(ROOM_CHECK_INTERVAL)).await;
        }
        None
    }
}

impl Drop for CountedSocket {
    fn drop(&mut self) {
        SOCKETS.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cold]
fn note_wait() {
    *lock(&LAST_WAIT) = Some(Instant::now());
}

/// Reads the limit, and counts the descriptors that do not belong to a [`CountedSocket`].
pub(super) fn refresh() {
    let limit = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
    LIMIT.store(limit.unwrap_or(usize::MAX), Ordering::Relaxed);

    let sockets_before = SOCKETS.load(Ordering::Relaxed);
    if sockets_before > MAX_LISTED_SOCKETS {
        return;
    }

    let Ok(entries) = std::fs::read_dir("/dev/fd") else { return };
    let open = entries.count();
    // Sockets may have been opened or closed during the listing. Subtract the larger count, so that none of them is taken
    // for another kind of descriptor.
    let sockets = sockets_before.max(SOCKETS.load(Ordering::Relaxed));
    OTHERS.store(open.saturating_sub(sockets), Ordering::Relaxed);
}
