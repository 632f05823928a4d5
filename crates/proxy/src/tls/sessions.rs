//! Where sessions may be resumed: at the address, port and listener where they began, under the same options and for
//! the same clients.
//!
//! A ticket that passed between listeners would pass whatever guards one of them. Ticket keys are therefore each
//! listener's own at each address, shared by the workers, kept across configurations, and lost with the listener or
//! with a change of its options or of whom it lets in.

use std::sync::Arc;

use portcullis_model::{Listener, ListenerChange, ListenerId, ListenerProtocol, TlsServer, Transport};
use portcullis_routing::ByListener;
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::server::ProducesTickets;

use super::config::TlsListener;

/// For how long a client may remember that a listener serves HTTP/3, in seconds: a day, as other servers have it.
const ALT_SVC_AGE: u32 = 86_400;

/// The TLS listeners of one address and port.
#[derive(Default)]
pub(crate) struct TlsPort(ByListener<Prepared>);

/// A listener as it was when its TLS was set up.
struct Prepared {
    server: Option<Arc<TlsServer>>,
    tls: Option<Arc<TlsListener>>,
    keys: Option<Arc<dyn ProducesTickets>>,
    /// What answers say of HTTP/3, where the listener serves it beside this.
    alt_svc: Option<Box<[u8]>>,
}

impl TlsPort {
    /// How a listener ends TLS; none if it has no usable certificate.
    pub(crate) fn listener(&self, id: &ListenerId) -> Option<&Arc<TlsListener>> {
        self.0.get(id).and_then(|prepared| prepared.tls.as_ref())
    }

    /// What answers say of HTTP/3, where a listener serves it beside this (RFC 7838 §3).
    pub(crate) fn alt_svc(&self, id: &ListenerId) -> Option<&[u8]> {
        self.0.get(id)?.alt_svc.as_deref()
    }

    /// A listener of the port that speaks TLS, if there is one of this name; within, nothing if its handshakes fail.
    pub(super) fn get(&self, id: &ListenerId) -> Option<Option<&TlsListener>> {
        self.0.get(id).map(|prepared| prepared.tls.as_deref())
    }

    /// Whether no listener of the port speaks TLS.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The next version: listeners whose TLS did not change are shared with this one, and the keys of those that are gone
    /// are forgotten.
    pub(crate) fn update(
        &self,
        changes: &[ListenerChange],
        transport: Transport,
        port_offset: u16,
    ) -> TlsPort {
        let mut next = self.0.clone();
        for change in changes {
            let Some(id) = change.id() else { continue };
            let ending =
                change.new.as_ref().and_then(|new| Some((new, ending_tls(&new.protocol, transport)?)));
            let Some((listener, server)) = ending else {
                next.set(id, None);
                continue;
            };
            let (old, alt_svc) = (self.0.get(id), alt_svc(listener, transport, port_offset));
            let same =
                old.filter(|old| old.server.as_ref().map(Arc::as_ptr) == server.as_ref().map(Arc::as_ptr));
            let (tls, keys) = match same {
                Some(same) if same.alt_svc == alt_svc => continue,
                Some(same) => (same.tls.clone(), same.keys.clone()),
                None => server.as_ref().and_then(|server| prepare(id, server, transport, old)).unzip(),
            };
            next.set(id, Some(Prepared { server: server.clone(), tls, keys, alt_svc }));
        }
        TlsPort(next)
    }
}

/// What answers over TCP say of a listener for HTTP/3: where it is, in the words of RFC 7838 §3.
fn alt_svc(listener: &Listener, transport: Transport, port_offset: u16) -> Option<Box<[u8]>> {
    let is_beside = transport == Transport::Tcp && matches!(listener.protocol, ListenerProtocol::Http3(_));
    let port = listener.port.checked_add(port_offset).filter(|_| is_beside)?;
    Some(format!("h3=\":{port}\"; ma={ALT_SVC_AGE}").into_bytes().into())
}

/// What a listener ends TLS with over a transport, if it does.
fn ending_tls(protocol: &ListenerProtocol, transport: Transport) -> Option<&Option<Arc<TlsServer>>> {
    match (protocol, transport) {
        (ListenerProtocol::Http3(server), _)
        | (ListenerProtocol::Https(server) | ListenerProtocol::TlsTerminate(server, _), Transport::Tcp) => {
            Some(server)
        }
        _ => None,
    }
}

/// Sets a listener's TLS up, with the ticket keys it had under the same options and for the same clients.
fn prepare(
    id: &ListenerId,
    server: &TlsServer,
    transport: Transport,
    old: Option<&Prepared>,
) -> Option<(Arc<TlsListener>, Arc<dyn ProducesTickets>)> {
    let same = |old: &TlsServer| old.options == server.options && old.clients == server.clients;
    let kept = old.filter(|old| old.server.as_deref().is_some_and(same)).and_then(|old| old.keys.clone());
    let keys = kept.map_or_else(Ticketer::new, Ok);
    let prepared = keys.and_then(|keys| Ok((Arc::new(TlsListener::new(server, transport, &keys)?), keys)));
    prepared.inspect_err(|error| tracing::error!(listener = %id, %error, "TLS cannot be set up")).ok()
}
