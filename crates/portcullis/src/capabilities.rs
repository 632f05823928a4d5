//! Lets the process bind ports below 1024 as a non-root user in a container.

use caps::{CapSet, Capability};

/// Makes `CAP_NET_BIND_SERVICE` effective if it is permitted. Call this before any thread starts, because each thread
/// has its own capabilities.
///
/// A capability that a container adds is lost at `execve` for a non-root user, unless the executable file has it too.
/// So the binary in our image has this file capability. But the file marks it only as permitted, not as effective. With
/// the effective bit, `execve` would fail in containers that drop the capability (capabilities(7), "Safety checking for
/// capability-dumb binaries"). So the process has to make it effective itself.
pub(crate) fn raise_net_bind_service() {
    // This fails if the capability is not permitted, which is the usual case. If a port then cannot be bound, that is
    // reported later.
    let this_thread = None;
    let _ = caps::raise(this_thread, CapSet::Effective, Capability::CAP_NET_BIND_SERVICE);
}
