//! Linux capabilities of the process.

use caps::{CapSet, Capability};

/// Makes `CAP_NET_BIND_SERVICE` effective if it is permitted. Call it before any thread starts: each has its own sets.
///
/// A container's added capabilities do not survive `execve` for a non-root user, unless the file has them too. The
/// image's binary has this one as permitted only, because with the effective bit `execve` would fail in containers that
/// drop it (capabilities(7), "Safety checking for capability-dumb binaries").
pub(crate) fn raise_net_bind_service() {
    // Fails if it is not permitted, which is the usual case. A port that then cannot be bound is reported.
    let _ = caps::raise(None, CapSet::Effective, Capability::CAP_NET_BIND_SERVICE);
}
