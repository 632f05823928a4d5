//! Returns freed memory to the system.
//!
//! The allocator, mimalloc, does that by itself only when a thread allocates new pages. In a steady state, requests
//! just reuse the pages that earlier requests have freed. So the memory left behind by a large configuration or a burst
//! of connections would stay resident.

use std::thread;
use std::time::Duration;

/// How often memory is released. It equals the time for which mimalloc keeps freed memory in case it is needed again.
const INTERVAL: Duration = Duration::from_secs(1);

/// Starts a thread that releases freed memory until the process ends.
pub(crate) fn release_periodically() {
    let release_loop = || {
        loop {
            thread::sleep(INTERVAL);
            // Without `force`, a collection may keep the memory that was freed most recently.
            let force = true;
            mimalloc::collect(force);
        }
    };
    // A failure to start the thread is ignored: without it, the process only uses more memory.
    drop(thread::Builder::new().name("memory".to_owned()).spawn(release_loop));
}
