//! The TLS state of a port's listeners. A session resumes only on the address, port and listener where it began,
//! with the same options and client validation.
//!
//! A ticket that worked on another listener would bypass its client validation. So each listener has its own ticket
//! issuer and session cache per address. They are shared by workers and kept across configurations, until the listener is
//! removed or its options or client validation change. Without client validation, its tickets also outlast a hot restart.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use portcullis_model::{
    BindAddress, HostTls, Listener, ListenerChange, ListenerId, ListenerProtocol, SessionResumption,
    TlsServer, Transport,
};
use portcullis_routing::ByListener;

use super::certificates::settings_of_host;
use super::config::TlsListener;
use super::resumption::ResumptionState;
use super::tickets::TicketKeys;

/// The `Alt-Svc` max age, in seconds: one day, like other servers.
const ALT_SVC_AGE: u32 = 86_400;

/// The TLS listeners of one address and port.
#[derive(Default)]
pub(crate) struct TlsPort {
    listeners: ByListener<ListenerTlsState>,
}

/// A listener's prepared TLS state.
struct ListenerTlsState {
    /// The model's settings that `tls` was built from.
    server: Option<Arc<TlsServer>>,
    /// `None` if the listener has no usable certificate or settings, so that its handshakes fail.
    tls: Option<Arc<TlsListener>>,
    /// The configured kinds of session resumption: tickets, a session cache, both or neither. `None` is the default.
    kinds: Option<SessionResumption>,
    resumption: Option<ResumptionState>,
    alpn: Vec<Arc<str>>,
    /// The `Alt-Svc` value, if the listener also serves HTTP/3.
    alt_svc: Option<Box<[u8]>>,
    /// Browsers send its requests over another listener's QUIC connections, which cannot serve them.
    is_http3_withdrawn: AtomicBool,
}

impl TlsPort {
    /// A listener's TLS settings. `None` if it has no usable certificate.
    pub(crate) fn listener(&self, id: &ListenerId) -> Option<&Arc<TlsListener>> {
        self.listeners.get(id).and_then(|prepared| prepared.tls.as_ref())
    }

    /// What Ingresses set for a server name of a listener, the most specific first.
    pub(crate) fn host_settings(&self, id: &ListenerId, server_name: Option<&str>) -> Vec<HostTls> {
        let server = self.listeners.get(id).and_then(|state| state.server.as_ref());
        let Some((server, name)) = server.zip(server_name) else { return Vec::new() };
        settings_of_host(&server.by_host, name).into_iter().cloned().collect()
    }

    /// Whether a listener has the TLS settings of an earlier version, apart from [`TlsPort::host_settings`].
    pub(crate) fn is_unchanged(&self, earlier: &Listener) -> bool {
        let state = self.listeners.get(&earlier.id).filter(|state| state.tls.is_some());
        let Some((current, earlier)) =
            state.and_then(|state| state.server.as_ref()).zip(earlier.protocol.tls())
        else {
            return false;
        };
        let TlsServer { certificates, options, clients, by_host: _ } = &**current;
        *certificates == earlier.certificates && *options == earlier.options && *clients == earlier.clients
    }

    /// The `Alt-Svc` value, if the listener also serves HTTP/3 (RFC 7838 §3).
    pub(crate) fn alt_svc(&self, id: &ListenerId) -> Option<&[u8]> {
        let state = self.listeners.get(id)?;
        let alt_svc = state.alt_svc.as_deref()?;
        Some(if state.is_http3_withdrawn.load(Ordering::Relaxed) { b"clear" } else { alt_svc })
    }

    /// Tells a listener's clients not to use HTTP/3, until the listener's TLS settings change.
    pub(crate) fn withdraw_http3(&self, id: &ListenerId) {
        if let Some(state) = self.listeners.get(id)
            && !state.is_http3_withdrawn.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                listener = %id,
                "no longer advertising HTTP/3: another listener has a certificate for this one's hosts, and other settings"
            );
        }
    }

    /// The outer `None` means no such TLS listener, the inner one that its handshakes fail.
    pub(super) fn get(&self, id: &ListenerId) -> Option<Option<&TlsListener>> {
        self.listeners.get(id).map(|prepared| prepared.tls.as_deref())
    }

    /// Whether the port has no listener that terminates TLS.
    pub(crate) fn is_empty(&self) -> bool {
        self.listeners.is_empty()
    }

    /// Applies changes. Listeners with unchanged TLS are shared with the previous version.
    pub(crate) fn update(
        &self,
        changes: &[ListenerChange],
        address: &BindAddress,
        port_offset: u16,
        ticket_keys: &TicketKeys,
    ) -> TlsPort {
        let transport = address.transport;
        let mut next = self.listeners.clone();
        for change in changes {
            let Some(id) = change.id() else { continue };
            let terminating =
                change.new.as_ref().and_then(|new| Some((new, tls_settings(&new.protocol, transport)?)));
            let Some((listener, server)) = terminating else {
                next.set(id, None);
                continue;
            };
            let (kinds, alt_svc) = (listener.client.tls.resumption, alt_svc(listener, port_offset));
            let alpn = match listener.parse_alpn_protocols() {
                Ok(alpn) => alpn,
                Err(error) => {
                    tracing::warn!(listener = %id, %error, "invalid listener: its handshakes fail");
                    next.set(id, Some(ListenerTlsState::failing_handshakes()));
                    continue;
                }
            };
            let old = self.listeners.get(id).filter(|old| old.kinds == kinds && old.alpn == alpn);
            let same =
                old.filter(|old| old.server.as_ref().map(Arc::as_ptr) == server.as_ref().map(Arc::as_ptr));
            let (tls, resumption) = match same {
                Some(same) if same.alt_svc == alt_svc => continue,
                Some(same) => (same.tls.clone(), same.resumption.clone()),
                None => server
                    .as_ref()
                    .and_then(|server| prepare(id, server, &alpn, kinds, address, old, ticket_keys))
                    .unzip(),
            };
            next.set(
                id,
                Some(ListenerTlsState {
                    server: server.clone(),
                    tls,
                    kinds,
                    resumption,
                    alpn,
                    alt_svc,
                    is_http3_withdrawn: AtomicBool::new(false),
                }),
            );
        }
        TlsPort { listeners: next }
    }
}

impl ListenerTlsState {
    /// The state of a listener that cannot terminate TLS, like one without a certificate.
    fn failing_handshakes() -> ListenerTlsState {
        ListenerTlsState {
            server: None,
            tls: None,
            kinds: None,
            resumption: None,
            alpn: Vec::new(),
            alt_svc: None,
            is_http3_withdrawn: AtomicBool::new(false),
        }
    }
}

/// The `Alt-Svc` value that the responses of an HTTP/3 listener carry (RFC 7838 §3).
fn alt_svc(listener: &Listener, port_offset: u16) -> Option<Box<[u8]>> {
    if !matches!(listener.protocol, ListenerProtocol::Http3(_)) {
        return None;
    }
    let bound_port = listener.port.checked_add(port_offset);
    let port = listener.client.http3_advertised_port.or(bound_port)?;
    Some(format!("h3=\":{port}\"; ma={ALT_SVC_AGE}").into_bytes().into())
}

/// The listener's TLS settings, if it terminates TLS on this transport.
fn tls_settings(protocol: &ListenerProtocol, transport: Transport) -> Option<&Option<Arc<TlsServer>>> {
    match (protocol, transport) {
        (ListenerProtocol::Http3(server), _)
        | (ListenerProtocol::Https(server) | ListenerProtocol::TlsTerminate(server, _), Transport::Tcp) => {
            Some(server)
        }
        _ => None,
    }
}

/// Builds a listener's TLS settings. It keeps the resumption state if the options and client validation are unchanged.
fn prepare(
    id: &ListenerId,
    server: &TlsServer,
    alpn: &[Arc<str>],
    kinds: Option<SessionResumption>,
    address: &BindAddress,
    old: Option<&ListenerTlsState>,
    ticket_keys: &TicketKeys,
) -> Option<(Arc<TlsListener>, ResumptionState)> {
    let same = |old: &TlsServer| old.options == server.options && old.clients == server.clients;
    let kept =
        old.filter(|old| old.server.as_deref().is_some_and(same)).and_then(|old| old.resumption.clone());
    // Only the model's own comparison tells whether client validation is the same, so its sessions end with the process.
    let new_issuer = || match server.clients {
        Some(_) => ticket_keys.unique_issuer(),
        None => Ok(ticket_keys.named_issuer((address, id, &server.options, alpn))),
    };
    let state = kept.map_or_else(|| ResumptionState::new(kinds, new_issuer), Ok);
    let prepared = state
        .and_then(|state| Ok((Arc::new(TlsListener::new(server, alpn, address.transport, &state)?), state)));
    prepared.inspect_err(|error| tracing::error!(listener = %id, %error, "TLS cannot be set up")).ok()
}
