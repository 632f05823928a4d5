//! Network namespaces: which ones the agent may enter, and creating sockets in them.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use nix::sched::{CloneFlags, setns};
use socket2::{Domain, Socket, Type};

use super::rules::SKIP_MARK;
use super::{EnrolError, Process};
use crate::limits::SANDBOX_SETUP_TIME;

/// The device and inode of a namespace.
#[derive(Clone, Copy, PartialEq)]
struct NamespaceId(u64, u64);

impl From<Metadata> for NamespaceId {
    fn from(metadata: Metadata) -> Self {
        Self(metadata.dev(), metadata.ino())
    }
}

/// The node that the agent runs on. It is the only source of a [`Namespace`], and makes sure that none is the node's or
/// the agent's own.
pub(crate) struct Node {
    /// The agent's own network namespace, to which a thread returns after it has entered a pod's.
    agent_namespace: Arc<File>,
    /// The agent's and the node's network namespace.
    non_pod_namespaces: [NamespaceId; 2],
}

impl Node {
    /// Identifies the agent's and the node's network namespace. Fails if the agent lacks the privileges to read or to
    /// change namespaces.
    pub(crate) fn open() -> io::Result<Self> {
        let agent_namespace = File::open("/proc/thread-self/ns/net")?;
        let agent_id = NamespaceId::from(agent_namespace.metadata()?);
        let node_id = NamespaceId::from(fs::metadata("/proc/1/ns/net")?);

        // Entering the current namespace changes nothing. Without SYS_ADMIN it fails now, rather than once for each pod.
        setns(&agent_namespace, CloneFlags::CLONE_NEWNET)?;
        if agent_id == node_id {
            tracing::warn!(
                "the agent is in the network namespace of process 1; it finds no pods without hostPID"
            );
        }
        Ok(Self { agent_namespace: Arc::new(agent_namespace), non_pod_namespaces: [agent_id, node_id] })
    }

    /// Accepts an open network namespace as a pod's. Fails with `HostNetwork` if it is the node's or the agent's.
    pub(crate) fn admit(&self, file: File) -> Result<Namespace, EnrolError> {
        let id = file.metadata().map_err(EnrolError::Namespace)?.into();
        if self.non_pod_namespaces.contains(&id) {
            return Err(EnrolError::HostNetwork);
        }
        Ok(Namespace { file, id, agent_namespace: self.agent_namespace.clone() })
    }

    /// Finds a pod's network namespace, and a process in it, among the pod's `processes`, which are sorted oldest
    /// first. `None` if the pod has no namespace yet.
    ///
    /// The oldest process decides, since a later one may have made a namespace of its own. Processes in the node's
    /// namespace are skipped, because a container runtime may keep its own monitor process in the pod's cgroup.
    ///
    /// If all processes are in the node's namespace, the pod either uses the host network or is still being set up.
    /// Once one of them is older than `SANDBOX_SETUP_TIME`, we assume the former, and fail with `HostNetwork`.
    pub(crate) fn find<'a>(
        &self,
        processes: &'a [Process],
    ) -> Result<Option<(Namespace, &'a Process)>, EnrolError> {
        let mut is_host_network = false;
        for process in processes {
            let Some(file) = process.open_namespace().map_err(EnrolError::Namespace)? else { continue };
            match self.admit(file) {
                Ok(namespace) => return Ok(Some((namespace, process))),
                Err(EnrolError::HostNetwork) => {
                    if process.age > SANDBOX_SETUP_TIME {
                        is_host_network = true;
                    }
                }
                Err(error) => return Err(error),
            }
        }
        if is_host_network { Err(EnrolError::HostNetwork) } else { Ok(None) }
    }
}

/// A pod's network namespace. Holding this value keeps the namespace alive.
pub(crate) struct Namespace {
    file: File,
    id: NamespaceId,
    /// The agent's own namespace, to which a thread returns.
    agent_namespace: Arc<File>,
}

impl Namespace {
    /// Whether the process `pid` exists and is in this namespace.
    pub(crate) fn contains(&self, pid: u32) -> bool {
        fs::metadata(format!("/proc/{pid}/ns/net")).is_ok_and(|metadata| self.id == metadata.into())
    }

    /// Creates a non-blocking socket in this namespace.
    ///
    /// A socket stays in the namespace where it was created, so the thread enters the namespace for this one call only.
    pub(super) fn socket(&self, domain: Domain, socket_type: Type, protocol: i32) -> io::Result<Socket> {
        setns(&self.file, CloneFlags::CLONE_NEWNET)?;
        let socket = Socket::new(domain, socket_type.nonblocking(), Some(protocol.into()));
        setns(&self.agent_namespace, CloneFlags::CLONE_NEWNET)?;
        socket
    }

    pub(super) fn tcp_socket(&self, is_ipv6: bool) -> io::Result<Socket> {
        self.socket(if is_ipv6 { Domain::IPV6 } else { Domain::IPV4 }, Type::STREAM, 0)
    }

    /// Creates a TCP socket for the proxy. Its mark exempts its connection from the redirect.
    pub(crate) fn upstream_socket(&self, is_ipv6: bool) -> io::Result<Socket> {
        let socket = self.tcp_socket(is_ipv6)?;
        socket.set_mark(SKIP_MARK)?;
        Ok(socket)
    }
}

impl AsFd for Namespace {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}
