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

/// The only source of a [`Namespace`], so that none is the node's or the agent's own.
pub(crate) struct Node {
    own: Arc<File>,
    refused: [NamespaceId; 2],
}

impl Node {
    pub(crate) fn open() -> io::Result<Self> {
        let own = File::open("/proc/thread-self/ns/net")?;
        let (own_id, node_id) = (own.metadata()?.into(), fs::metadata("/proc/1/ns/net")?.into());
        // Without SYS_ADMIN, fail now rather than once for each pod.
        setns(&own, CloneFlags::CLONE_NEWNET)?;
        if own_id == node_id {
            tracing::warn!(
                "the agent is in the network namespace of process 1; it finds no pods without hostPID"
            );
        }
        Ok(Self { own: Arc::new(own), refused: [own_id, node_id] })
    }

    pub(crate) fn admit(&self, file: File) -> Result<Namespace, EnrolError> {
        let id = file.metadata().map_err(EnrolError::Namespace)?.into();
        if self.refused.contains(&id) {
            return Err(EnrolError::HostNetwork);
        }
        Ok(Namespace { file, id, own: self.own.clone() })
    }

    /// The namespace of a pod with these processes, oldest first, or `None` if it has none yet.
    ///
    /// The oldest decides, since a later one may have made a namespace of its own. Those in the node's namespace are
    /// skipped: a runtime may keep its monitor in the pod's cgroup.
    pub(crate) fn find<'a>(
        &self,
        processes: &'a [Process],
    ) -> Result<Option<(Namespace, &'a Process)>, EnrolError> {
        let mut is_host_network = false;
        for process in processes {
            let Some(file) = process.open_namespace().map_err(EnrolError::Namespace)? else { continue };
            match self.admit(file) {
                Err(EnrolError::HostNetwork) => is_host_network |= process.age > SANDBOX_SETUP_TIME,
                result => return Ok(Some((result?, process))),
            }
        }
        if is_host_network { Err(EnrolError::HostNetwork) } else { Ok(None) }
    }
}

/// A pod's network namespace, which this keeps alive.
pub(crate) struct Namespace {
    file: File,
    id: NamespaceId,
    own: Arc<File>,
}

impl Namespace {
    pub(crate) fn contains(&self, pid: u32) -> bool {
        fs::metadata(format!("/proc/{pid}/ns/net")).is_ok_and(|metadata| self.id == metadata.into())
    }

    /// A socket stays in the namespace where it was created, so the thread is inside for this one call only.
    pub(super) fn socket(&self, domain: Domain, kind: Type, protocol: i32) -> io::Result<Socket> {
        setns(&self.file, CloneFlags::CLONE_NEWNET)?;
        let socket = Socket::new(domain, kind.nonblocking(), Some(protocol.into()));
        setns(&self.own, CloneFlags::CLONE_NEWNET)?;
        socket
    }

    pub(super) fn tcp_socket(&self, is_ipv6: bool) -> io::Result<Socket> {
        self.socket(if is_ipv6 { Domain::IPV6 } else { Domain::IPV4 }, Type::STREAM, 0)
    }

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
