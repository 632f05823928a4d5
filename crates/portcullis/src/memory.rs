//! Returns freed memory to the system.
//!
//! mimalloc does that only while a thread allocates new pages. Requests reuse the pages that they have freed, so the
//! memory that a large configuration or a burst of connections has left behind would stay resident.

use std::thread;
use std::time::Duration;

/// How often memory is released. It equals the time for which mimalloc keeps freed memory in case it is needed again.
const INTERVAL: Duration = Duration::from_secs(1);

/// Starts a thread that releases freed memory until the process ends.
pub(crate) fn release_periodically() {
    let release = || {
        loop {
            thread::sleep(INTERVAL);
            // A collection that is not forced can leave the memory that was freed last.
            let force = true;
            mimalloc::collect(force);
        }
    };
    // A failure to start the thread is ignored: without it, the process only uses more memory.
    drop(thread::Builder::new().name("memory".to_owned()).spawn(release));
}
