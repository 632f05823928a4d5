//! Tracks which of the Gateway API listeners on one port have been acknowledged by a proxy, so that a listener's status says
//! `Programmed` only once a proxy really has it.
//!
//! A listener stays acknowledged until it is removed, even if all proxies disconnect. They keep serving their configuration
//! without a controller.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use aws_lc_rs::digest::{SHA256, digest};
use portcullis_ads::{Generation, names};
use portcullis_model::{BindAddress, Listener, ListenerId, ListenerProtocol, Port};
use serde::{Deserialize, Serialize};

/// A hash of a listener's address, name, protocol and hostname. The replicas of the controller tell each other about listeners by
/// this hash, so it must come out the same in every replica and in every release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(in crate::cluster) struct ListenerDigest(u64);

impl ListenerDigest {
    /// The length of a digest. 48 bits are enough to rule out accidental collisions. They also survive a JSON parser that reads numbers
    /// as floating point.
    const BYTES: usize = 6;

    /// The digest of a listener. The configuration can also have internal copies of a listener, each for a single host. Such a copy has
    /// no status of its own, so the result is `None`.
    pub(in crate::cluster) fn new(address: &BindAddress, listener: &Listener) -> Option<Self> {
        if listener.id.listed_host().is_some() {
            return None;
        }

        let protocol = match listener.protocol {
            ListenerProtocol::Http => "http",
            ListenerProtocol::Https(_) => "https",
            ListenerProtocol::Http3(_) => "http3",
            ListenerProtocol::TlsTerminate(..) => "tls",
            ListenerProtocol::TlsPassthrough(_) => "passthrough",
            ListenerProtocol::Tcp(_) => "tcp",
            ListenerProtocol::Udp(_) => "udp",
        };

        let address = names::listener(address);
        let name = names::listener_id(&listener.id);
        let hash = digest(&SHA256, format!("{address} {name} {protocol} {}", listener.hostname).as_bytes());

        // The first bytes of the hash, as a big-endian number.
        let mut number = 0;
        for byte in hash.as_ref().iter().take(Self::BYTES) {
            number = (number << 8) | u64::from(*byte);
        }
        Some(Self(number))
    }
}

/// A listener that no proxy is known to have.
pub(super) struct PendingListener {
    pub(super) id: ListenerId,
    /// The sequence number of the first xDS snapshot that has the listener.
    pub(super) generation: Generation,
    pub(super) published_at: Instant,
}

/// The published listeners of one port.
#[derive(Default)]
pub(super) struct PortListeners {
    /// The port as it was last published.
    port: Arc<Port>,
    acknowledged: BTreeSet<ListenerDigest>,
    pending: BTreeMap<ListenerDigest, PendingListener>,
}

impl PortListeners {
    /// Records the port as it is in a snapshot. Only the listeners that changed are looked at.
    pub(super) fn publish(
        &mut self,
        address: &BindAddress,
        port: &Arc<Port>,
        generation: Generation,
        now: Instant,
    ) {
        if Arc::ptr_eq(&self.port, port) {
            return;
        }

        let digest_of = |listener: Option<&Listener>| ListenerDigest::new(address, listener?);
        for change in port.since(&self.port) {
            let old = digest_of(change.old.as_deref());
            let new = digest_of(change.new.as_deref());
            if old == new {
                continue;
            }

            if let Some(old) = old {
                self.acknowledged.remove(&old);
                self.pending.remove(&old);
            }
            if let Some(new) = new
                && let Some(id) = change.id()
            {
                self.pending.insert(new, PendingListener { id: id.clone(), generation, published_at: now });
            }
        }
        self.port = Arc::clone(port);
    }

    /// Marks the pending listeners that pass a test as acknowledged.
    pub(super) fn acknowledge(
        &mut self,
        is_acknowledged: impl Fn(&ListenerDigest, &PendingListener) -> bool,
    ) {
        let acknowledged = self.pending.extract_if(.., |digest, listener| is_acknowledged(digest, listener));
        self.acknowledged.extend(acknowledged.map(|(digest, _)| digest));
    }

    pub(super) fn acknowledged(&self) -> &BTreeSet<ListenerDigest> {
        &self.acknowledged
    }

    pub(super) fn pending(&self) -> impl Iterator<Item = &PendingListener> {
        self.pending.values()
    }
}
