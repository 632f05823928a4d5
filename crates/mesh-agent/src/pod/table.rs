//! A pod's nftables table, which redirects connections to *frontends* (the addresses and ports of Services) to our
//! listeners.
//!
//! The table has the `owner` flag: only the netlink socket that created it can change it, and the kernel deletes it when
//! that socket is closed. So no redirect is left behind if the agent dies. A new agent inherits the table by receiving
//! that socket from its predecessor.

use std::ffi::CStr;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use netlink_bindings::consts::NETLINK_NETFILTER;
use netlink_bindings::nftables::{Nfgenmsg, PushSetelemListAttrs, Request, TableFlags};
use netlink_bindings::traits::Pusher;

use super::Namespace;
use super::netlink::{Messages, Netlink};
use super::rules::{self, Expression, Family, IPV4, IPV6};
use crate::Frontends;
use crate::limits::{FRONTENDS_PER_MESSAGE, MAX_BATCH_BYTES};

const TABLE: &CStr = c"portcullis";
const CHAIN: &CStr = c"output";
const NFPROTO_INET: u8 = 1;
const NFNL_SUBSYS_NFTABLES: u16 = 10;
const NF_INET_LOCAL_OUT: u32 = 3;
/// The chain's priority. It runs just after `dstnat` (-100). If the pod has NAT rules of its own, such as another
/// mesh's, they come first, and we leave alone the connections that they redirect.
const PRIORITY: i32 = -99;

/// A table with one chain, which has a redirect rule for each listener, and a set of frontends for each address family.
pub(super) struct Table {
    netlink: Netlink,
    listeners: Vec<SocketAddr>,
    /// The frontends in the table's sets. `None` if a predecessor filled them, so that they are unknown.
    frontends: Option<Frontends>,
}

impl Table {
    /// Creates the table in a pod's namespace, with rules that redirect to `listeners`, and empty sets.
    pub(super) fn create(namespace: &Namespace, listeners: Vec<SocketAddr>) -> io::Result<Self> {
        let netlink = Netlink::open(namespace, NETLINK_NETFILTER)?;
        rustix::net::sockopt::set_socket_send_buffer_size_force(&netlink, MAX_BATCH_BYTES)?;

        let mut batch = Batch::begin();
        batch.create_table();
        batch.replace_rules(None, &listeners);
        batch.commit(&netlink)?;
        Ok(Self { netlink, listeners, frontends: Some(Frontends::default()) })
    }

    /// Takes over a predecessor's table, through the netlink socket that owns it.
    pub(super) fn inherit(netlink: OwnedFd, listeners: Vec<SocketAddr>) -> Self {
        Self { netlink: Netlink(netlink), listeners, frontends: None }
    }

    /// The frontends that are redirected. `None` for an inherited table until `set_frontends` is called.
    pub(super) fn frontends(&self) -> Option<&Frontends> {
        self.frontends.as_ref()
    }

    /// Replaces the frontends in the sets, atomically. An inherited table also gets the rules of this release.
    pub(super) fn set_frontends(&mut self, frontends: &Frontends) -> io::Result<()> {
        if self.frontends() != Some(frontends) {
            let mut batch = Batch::begin();
            if self.frontends.is_none() {
                batch.replace_rules(None, &self.listeners);
                batch.flush_sets();
            }

            let previous = self.frontends.clone().unwrap_or_default();
            batch.remove_frontends(previous.difference(frontends));
            batch.add_frontends(frontends.difference(&previous));
            batch.commit(&self.netlink)?;
        }

        // `Frontends` is a shared pointer. We keep the caller's even if the contents are equal, so that the next
        // comparison finds the same pointer and need not compare the contents.
        self.frontends = Some(frontends.clone());
        Ok(())
    }

    /// Puts the test connection's rule before the redirects. `None` removes it.
    pub(super) fn set_probe_rule(&self, rule: Option<Vec<Expression>>) -> io::Result<()> {
        let mut batch = Batch::begin();
        batch.replace_rules(rule, &self.listeners);
        batch.commit(&self.netlink)
    }
}

impl AsFd for Table {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.netlink.as_fd()
    }
}

/// An nftables transaction: the kernel applies all of its changes or none.
struct Batch(Messages);

impl Batch {
    fn begin() -> Self {
        let mut messages = Messages::default();
        messages.push(&Request::new().op_batch_begin_do(&batch_header()));
        Self(messages)
    }

    fn commit(mut self, netlink: &Netlink) -> io::Result<()> {
        self.0.push(&Request::new().op_batch_end_do(&batch_header()));

        // A transaction has no replies to read, only errors.
        netlink.request(&self.0, |_| {})
    }

    /// Creates the table with its chain and its two sets. The transaction fails if the table exists.
    fn create_table(&mut self) {
        let mut table = Request::new().set_create().set_excl().op_newtable_do(&header());
        table.encode().push_name(TABLE).push_flags(TableFlags::Owner as u32);
        self.0.push(&table);

        let mut chain = Request::new().set_create().op_newchain_do(&header());
        let attributes = chain.encode().push_table(TABLE).push_name(CHAIN).push_type(c"nat");
        attributes.nested_hook().push_num(NF_INET_LOCAL_OUT).push_priority(PRIORITY);
        self.0.push(&chain);

        for (id, family) in [(1, IPV4), (2, IPV6)] {
            let mut set = Request::new().set_create().op_newset_do(&header());
            let attributes = set.encode().push_table(TABLE).push_name(family.set).push_id(id);
            attributes.push_key_type(family.key_type).push_key_len(family.key_bytes());
            self.0.push(&set);
        }
    }

    /// Replaces the chain's rules with `probe_rule`, if any, followed by a redirect for each listener.
    fn replace_rules(&mut self, probe_rule: Option<Vec<Expression>>, listeners: &[SocketAddr]) {
        let mut flush = Request::new().op_delrule_do(&header());
        flush.encode().push_table(TABLE).push_chain(CHAIN);
        self.0.push(&flush);

        for expressions in probe_rule.into_iter().chain(listeners.iter().copied().map(rules::redirect)) {
            let mut rule = Request::new().set_create().set_append().op_newrule_do(&header());
            let mut list = rule.encode().push_table(TABLE).push_chain(CHAIN).nested_expressions();
            for expression in expressions {
                expression.encode(list.as_vec_mut());
            }

            // Dropping the encoder ends the nested attribute.
            drop(list);
            self.0.push(&rule);
        }
    }

    /// Empties both sets.
    fn flush_sets(&mut self) {
        for family in [IPV4, IPV6] {
            let mut flush = Request::new().op_delsetelem_do(&header());
            flush.encode().push_table(TABLE).push_set(family.set);
            self.0.push(&flush);
        }
    }

    fn remove_frontends<'a>(&mut self, frontends: impl Iterator<Item = &'a SocketAddr>) {
        for_each_chunk(frontends, |family, chunk| {
            let mut request = Request::new().op_delsetelem_do(&header());
            encode_elements(request.encode(), family, chunk);
            self.0.push(&request);
        });
    }

    fn add_frontends<'a>(&mut self, frontends: impl Iterator<Item = &'a SocketAddr>) {
        for_each_chunk(frontends, |family, chunk| {
            let mut request = Request::new().set_create().op_newsetelem_do(&header());
            encode_elements(request.encode(), family, chunk);
            self.0.push(&request);
        });
    }
}

/// Calls `visit` with the frontends of each address family, in chunks that fit in a message.
fn for_each_chunk<'a>(
    frontends: impl Iterator<Item = &'a SocketAddr>,
    mut visit: impl FnMut(&Family, &[SocketAddr]),
) {
    let (ipv4, ipv6): (Vec<_>, Vec<_>) = frontends.copied().partition(SocketAddr::is_ipv4);
    for (family, frontends) in [(IPV4, ipv4), (IPV6, ipv6)] {
        for chunk in frontends.chunks(FRONTENDS_PER_MESSAGE) {
            visit(&family, chunk);
        }
    }
}

/// Writes `frontends` into a request that adds elements to their family's set, or deletes them from it.
fn encode_elements(list: PushSetelemListAttrs<&mut Vec<u8>>, family: &Family, frontends: &[SocketAddr]) {
    let mut elements = list.push_table(TABLE).push_set(family.set).nested_elements();
    for frontend in frontends {
        elements =
            elements.nested_elem().nested_key().push_value(&rules::key(*frontend)).end_nested().end_nested();
    }
}

/// The header of a request about our table, whose family `inet` covers both IPv4 and IPv6.
fn header() -> Nfgenmsg {
    Nfgenmsg { nfgen_family: NFPROTO_INET, ..Nfgenmsg::new() }
}

/// The header of the messages that begin and end a transaction.
fn batch_header() -> Nfgenmsg {
    let mut header = Nfgenmsg::new();
    header.set_res_id(NFNL_SUBSYS_NFTABLES);
    header
}
