//! What the agent does inside one pod to *enrol* it in the mesh: listen, redirect, test the redirect, and abort earlier
//! connections.
//!
//! Only connections to *frontends*, which are the addresses and ports of Services, are redirected. They go to listeners
//! on the pod's loopback addresses, where the node's proxy accepts them.

mod listeners;
mod namespace;
mod netlink;
mod probe;
mod processes;
mod rules;
mod table;
mod unrouted;

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use self::listeners::Listeners;
pub(crate) use self::namespace::{Namespace, Node};
pub(crate) use self::processes::{Process, scan};
use self::table::Table;
pub(crate) use self::unrouted::handle_unrouted;
use crate::Frontends;
use crate::limits::{MAX_RETRY_INTERVAL, MAX_UNSUPPORTED_INTERVAL};

/// Why a pod is not enrolled.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EnrolError {
    #[error("the pod uses the network namespace of the node or of the agent")]
    HostNetwork,
    #[error("cannot open the pod's network namespace: {0}")]
    Namespace(io::Error),
    #[error("cannot listen on the pod's loopback address: {0}")]
    Listen(io::Error),
    #[error("cannot write the nftables table, which needs Linux 5.12 and NET_ADMIN and has one owner: {0}")]
    Table(io::Error),
    #[error("cannot make a test connection: {0}")]
    Probe(io::Error),
    #[error(
        "a test connection to {0} was not redirected; the CNI may use socket-level load balancing, or the pod has \
         other NAT rules"
    )]
    NotRedirected(SocketAddr),
}

impl EnrolError {
    /// The longest delay before the enrolment is tried again after this error.
    pub(crate) fn max_retry_interval(&self) -> Duration {
        match self {
            Self::NotRedirected(_) => MAX_UNSUPPORTED_INTERVAL,
            _ => MAX_RETRY_INTERVAL,
        }
    }
}

/// The listeners in a pod, and the nftables table that redirects connections to them. They last until every process
/// that holds them has closed them.
pub(crate) struct Interception {
    // This field is dropped first, so that nothing is redirected to a closed listener.
    table: Table,
    listeners: Listeners,
    /// Whether a test connection has been redirected. The test needs a frontend, which a pod may not have yet.
    is_verified: bool,
}

impl Interception {
    /// Creates the listeners and the table in a pod's namespace. Nothing is redirected yet.
    pub(crate) fn create(namespace: &Namespace) -> Result<Self, EnrolError> {
        let listeners = Listeners::bind(namespace).map_err(EnrolError::Listen)?;
        let table = Table::create(namespace, listeners.addresses()).map_err(EnrolError::Table)?;
        Ok(Self { table, listeners, is_verified: false })
    }

    /// Rebuilds an interception from the [`Self::descriptors`] that the previous agent has handed over. This changes
    /// nothing in the pod.
    pub(crate) fn inherit(netlink: OwnedFd, listeners: Vec<OwnedFd>, is_verified: bool) -> io::Result<Self> {
        let listeners = Listeners::inherit(listeners)?;
        Ok(Self { table: Table::inherit(netlink, listeners.addresses()), listeners, is_verified })
    }

    /// Redirects new connections to exactly these frontends. Until a test connection has succeeded, each change of
    /// the frontends is tested first.
    pub(crate) fn redirect(
        &mut self,
        namespace: &Namespace,
        frontends: &Frontends,
    ) -> Result<(), EnrolError> {
        if !self.is_verified && self.table.frontends() != Some(frontends) {
            self.is_verified = probe::verify(namespace, &self.table, frontends)?;
        }
        self.table.set_frontends(frontends).map_err(EnrolError::Table)
    }

    /// Whether connections may be arriving at the listeners. An inherited table, whose frontends are unknown, counts as
    /// redirecting.
    pub(crate) fn is_redirecting(&self) -> bool {
        self.table.frontends().is_none_or(|frontends| !frontends.is_empty())
    }

    pub(crate) fn is_verified(&self) -> bool {
        self.is_verified
    }

    pub(crate) fn listeners(&self) -> &Listeners {
        &self.listeners
    }

    /// The descriptors for a handover: the table's netlink socket, and then the listeners.
    pub(crate) fn descriptors(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        [self.table.as_fd()].into_iter().chain(self.listeners.descriptors())
    }
}
