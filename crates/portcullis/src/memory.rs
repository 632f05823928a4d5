//! Returns freed memory to the system.
//!
//! mimalloc does that only while a thread allocates new pages. Requests reuse theirs, so what a large configuration or a burst
//! of connections has left behind would stay resident.

use std::thread;
use std::time::Duration;

/// mimalloc's own delay, for which it keeps freed memory in case it is needed again.
const INTERVAL: Duration = Duration::from_secs(1);

/// Starts a thread that releases freed memory until the process ends.
pub(crate) fn release_periodically() {
    let release = || {
        loop {
            thread::sleep(INTERVAL);
            // Unless it is forced, it can leave what was freed last.
            mimalloc::collect(true);
        }
    };
    // Without the thread, the process only uses more memory.
    drop(thread::Builder::new().name("memory".to_owned()).spawn(release));
}
