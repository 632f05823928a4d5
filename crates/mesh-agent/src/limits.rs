//! The limits and timeouts of the agent and its client.
//!
//! The agent *enrols* a pod by redirecting its connections to the proxy. It redirects only connections to *frontends*,
//! which are the addresses and ports of Services. In a *handover*, a new agent takes the enrolled pods over from the old
//! one.

use std::time::Duration;

/// The maximum number of pods on a node. The kubelet's default is 110.
pub(crate) const MAX_PODS: usize = 2048;
/// The maximum length of a pod's UID. A UUID has 36 bytes.
pub(crate) const MAX_UID_BYTES: usize = 64;
/// The maximum number of frontends of a pod. Kubernetes is tested with 10,000 Services.
pub(crate) const MAX_FRONTENDS: usize = 32_768;
/// The maximum number of frontends of all pods together. Pods with equal sets of frontends count once.
pub(crate) const MAX_TOTAL_FRONTENDS: usize = 1 << 19;

/// The maximum number of frontends in a message to the agent or the kernel. A netlink attribute holds 64 KiB.
pub(crate) const FRONTENDS_PER_MESSAGE: usize = 512;
/// The maximum size of a message. An encoded frontend has at most 42 bytes.
pub(crate) const MAX_MESSAGE_BYTES: usize = 32 << 10;
/// The maximum number of descriptors in a message: a pod's namespace, netlink socket and two listeners.
pub(crate) const MAX_DESCRIPTORS: usize = 4;
/// The maximum size of an nftables transaction, which may remove and add [`MAX_FRONTENDS`] of 32 bytes each.
pub(crate) const MAX_BATCH_BYTES: usize = 4 << 20;
/// How many unsent requests the client queues. The callers of further ones wait.
pub(crate) const MAX_QUEUED_REQUESTS: usize = 1024;
/// How many connections may wait for the proxy at each listener. The pod's `somaxconn` may lower it.
pub(crate) const LISTEN_BACKLOG: i32 = 4096;

/// How long connections queue for a restarting proxy before the agent stops redirecting.
pub(crate) const PROXY_GRACE_PERIOD: Duration = Duration::from_secs(5);
/// How long the client waits for a response.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the agent waits for its peer to read or, in a handover, to write.
pub(crate) const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a failure to connect.
pub(crate) const RECONNECT_INTERVAL: Duration = Duration::from_millis(100);
/// How long a terminating agent serves a draining proxy. The pod's grace period usually ends first.
pub(crate) const MAX_DRAIN: Duration = Duration::from_secs(300);

/// How often enrolled pods are checked for having ended.
pub(crate) const LIVENESS_INTERVAL: Duration = Duration::from_millis(500);
/// The first delay before a pod is tried again.
pub(crate) const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The longest delay between searches for the processes of a pod that has none yet.
pub(crate) const MAX_SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// The longest delay before a pod is tried again after an error that may be temporary.
pub(crate) const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// The longest delay before a pod is tried again after an error that lasts until the pod or the CNI changes.
pub(crate) const MAX_UNSUPPORTED_INTERVAL: Duration = Duration::from_secs(300);
/// How long the agent enrols pods before it checks again for messages from the proxy or from a new agent.
pub(crate) const ENROL_TIME_SLICE: Duration = Duration::from_millis(250);
/// How long the test connection, which checks that a pod's redirection works, may take. It does not leave the pod.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_millis(100);
/// How long a container runtime may take to set up a pod's network namespace. Meanwhile, the pod's cgroup may hold only
/// a process of the runtime, which is in the node's namespace. That must not be mistaken for `hostNetwork`.
pub(crate) const SANDBOX_SETUP_TIME: Duration = Duration::from_secs(1);
/// Up to this age, a pod counts as just started: connections that it opened before its enrolment are aborted.
pub(crate) const STARTUP_PERIOD: Duration = Duration::from_secs(30);
