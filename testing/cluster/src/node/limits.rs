//! Timeouts and size limits.

use std::time::Duration;

/// The delay before retrying a failed API request or system call.
pub(crate) const RETRY: Duration = Duration::from_millis(500);

/// The interval between lease renewals: a quarter of the 40 s after which the controller manager considers a node
/// lost.
pub(crate) const HEARTBEAT: Duration = Duration::from_secs(10);

/// The delay before a container's second restart, doubled for each later one. The first restart is immediate. These
/// are the kubelet's values with the feature gate `ReduceDefaultCrashLoopBackOffDecay` (KEP-4603).
pub(crate) const FIRST_BACK_OFF: Duration = Duration::from_secs(1);

/// The longest wait between restarts (KEP-4603).
pub(crate) const LONGEST_BACK_OFF: Duration = Duration::from_secs(60);

/// A container that ran this long starts over at [`FIRST_BACK_OFF`] (kubelet's 10 minutes).
pub(crate) const BACK_OFF_RESET: Duration = Duration::from_secs(600);

/// The default of `PodSpec.terminationGracePeriodSeconds`.
pub(crate) const GRACE_SECONDS: i64 = 30;

/// The output kept per container run. The oldest lines are dropped first.
pub(crate) const LOG_BYTES: usize = 1 << 20;

/// Longer lines of output are split (containerd's limit).
pub(crate) const LINE_BYTES: usize = 16 << 10;

/// How long to wait for the remaining output after a process exits, because a child may still hold the pipe.
pub(crate) const OUTPUT_DRAIN_TIMEOUT: Duration = Duration::from_millis(200);

/// The timeout for creating a pod's namespaces on a busy machine.
pub(crate) const SANDBOX_TIMEOUT: Duration = Duration::from_secs(20);
