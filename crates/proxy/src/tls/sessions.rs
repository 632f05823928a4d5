//! The TLS state of a port's listeners: their prepared settings, and what they keep for session resumption. It is updated
//! for each new configuration, and reuses whatever has not changed.
//!
//! A session ticket that also worked on another listener would bypass that listener's client validation. So a session
//! resumes only on the address, port and listener where it began, and only with the same options and client validation.
//! To that end, each listener has its own ticket issuer and session cache per address. All workers share them, and they are
//! kept across configurations until the listener is removed or its options or client validation change. The tickets of a
//! listener without client validation also stay valid across a hot restart.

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
    /// The configured kinds of session resumption: tickets, a session cache, both or neither. `None` means tickets alone.
    resumption_kinds: Option<SessionResumption>,
    resumption: Option<ResumptionState>,
    alpn: Vec<Arc<str>>,
    /// The `Alt-Svc` value, if the listener also serves HTTP/3.
    alt_svc: Option<Box<[u8]>>,
    /// Set once we have stopped advertising HTTP/3 for this listener. We stop because a browser reuses a QUIC connection
    /// for any host that its certificate covers, and a connection that belongs to another listener with other settings
    /// cannot serve this listener's requests.
    is_http3_withdrawn: AtomicBool,
}

impl ListenerTlsState {
    /// The resumption state, if the existing sessions may still resume under the new settings `server`.
    fn resumption_for(&self, server: &TlsServer) -> Option<ResumptionState> {
        let old = self.server.as_deref()?;
        if old.options != server.options || old.clients != server.clients {
            return None;
        }
        self.resumption.clone()
    }
}

impl TlsPort {
    /// A listener's TLS settings. `None` if it has no usable certificate.
    pub(crate) fn listener(&self, id: &ListenerId) -> Option<&Arc<TlsListener>> {
        self.listeners.get(id).and_then(|prepared| prepared.tls.as_ref())
    }

    /// The TLS settings that Ingresses have for a server name of a listener, the most specific first.
    pub(crate) fn host_settings(&self, id: &ListenerId, server_name: Option<&str>) -> Vec<HostTls> {
        let server = self.listeners.get(id).and_then(|state| state.server.as_ref());
        let (Some(server), Some(name)) = (server, server_name) else { return Vec::new() };
        settings_of_host(&server.by_host, name).into_iter().cloned().collect()
    }

    /// Whether a listener still has the TLS settings of its `earlier` version, with which a connection was made. The
    /// per-host settings are not compared: see [`TlsPort::host_settings`].
    pub(crate) fn is_unchanged(&self, earlier: &Listener) -> bool {
        let Some(ListenerTlsState { server: Some(current), tls: Some(_), .. }) =
            self.listeners.get(&earlier.id)
        else {
            return false;
        };
        let Some(earlier) = earlier.protocol.tls() else { return false };
        let TlsServer { certificates, options, clients, by_host: _ } = &**current;
        *certificates == earlier.certificates && *options == earlier.options && *clients == earlier.clients
    }

    /// The `Alt-Svc` value, if the listener also serves HTTP/3 (RFC 7838 §3).
    pub(crate) fn alt_svc(&self, id: &ListenerId) -> Option<&[u8]> {
        let state = self.listeners.get(id)?;
        let alt_svc = state.alt_svc.as_deref()?;

        // The value `clear` makes browsers forget an earlier advertisement.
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

    /// A listener's TLS settings. The outer `None` means that there is no such TLS listener, and the inner one that its
    /// handshakes fail.
    pub(super) fn get(&self, id: &ListenerId) -> Option<Option<&TlsListener>> {
        self.listeners.get(id).map(|prepared| prepared.tls.as_deref())
    }

    /// Whether the port has no listener that terminates TLS.
    pub(crate) fn is_empty(&self) -> bool {
        self.listeners.is_empty()
    }

    /// The state after these changes. Listeners with unchanged TLS settings share their state with `self`.
    pub(crate) fn update(
        &self,
        changes: &[ListenerChange],
        address: &BindAddress,
        port_offset: u16,
        ticket_keys: &TicketKeys,
    ) -> TlsPort {
        let mut listeners = self.listeners.clone();
        for change in changes {
            let Some(id) = change.id() else { continue };
            let Some(listener) = &change.new else {
                listeners.set(id, None);
                continue;
            };
            let Some(server) = tls_settings(&listener.protocol, address.transport) else {
                listeners.set(id, None); // it does not terminate TLS
                continue;
            };

            let resumption_kinds = listener.client.tls.resumption;
            let alt_svc = alt_svc(listener, port_offset);
            let alpn = match listener.parse_alpn_protocols() {
                Ok(alpn) => alpn,
                Err(error) => {
                    tracing::warn!(listener = %id, %error, "invalid listener: its handshakes fail");
                    listeners.set(id, Some(ListenerTlsState::failing_handshakes()));
                    continue;
                }
            };

            // There are three cases:
            // - The kinds of resumption or the ALPN protocols have changed: nothing of the old state is reused.
            // - They have not, and the TLS settings are the same object: all of it is reused.
            // - Otherwise `build_tls_listener` builds new settings, and may keep the sessions.
            let old = self
                .listeners
                .get(id)
                .filter(|old| old.resumption_kinds == resumption_kinds && old.alpn == alpn);
            let unchanged =
                old.filter(|old| old.server.as_ref().map(Arc::as_ptr) == server.as_ref().map(Arc::as_ptr));
            let (tls, resumption) = match (unchanged, server) {
                (Some(unchanged), _) if unchanged.alt_svc == alt_svc => continue,
                (Some(unchanged), _) => (unchanged.tls.clone(), unchanged.resumption.clone()),
                (None, None) => (None, None), // the listener has no usable certificate
                (None, Some(server)) => {
                    match build_tls_listener(id, server, &alpn, resumption_kinds, address, old, ticket_keys) {
                        Ok((tls, resumption)) => (Some(tls), Some(resumption)),
                        Err(error) => {
                            tracing::error!(listener = %id, %error, "TLS cannot be set up");
                            (None, None)
                        }
                    }
                }
            };

            let state = ListenerTlsState {
                server: server.clone(),
                tls,
                resumption_kinds,
                resumption,
                alpn,
                alt_svc,
                is_http3_withdrawn: AtomicBool::new(false),
            };
            listeners.set(id, Some(state));
        }
        TlsPort { listeners }
    }
}

impl ListenerTlsState {
    /// The state of a listener that cannot terminate TLS, like one without a certificate.
    fn failing_handshakes() -> ListenerTlsState {
        ListenerTlsState {
            server: None,
            tls: None,
            resumption_kinds: None,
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

/// The listener's TLS settings. The outer `None` means that it does not terminate TLS on this transport, and the inner
/// one that it has no usable certificate.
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
fn build_tls_listener(
    id: &ListenerId,
    server: &TlsServer,
    alpn: &[Arc<str>],
    resumption_kinds: Option<SessionResumption>,
    address: &BindAddress,
    old: Option<&ListenerTlsState>,
    ticket_keys: &TicketKeys,
) -> Result<(Arc<TlsListener>, ResumptionState), rustls::Error> {
    // A *named* issuer derives its key from the settings, so that after a hot restart the new process accepts its tickets
    // if the settings are the same. Client validation cannot be part of that name, because it can only be compared in
    // memory. So a listener with client validation gets a *unique* issuer, whose tickets end with the process.
    let new_issuer = || match server.clients {
        Some(_) => ticket_keys.unique_issuer(),
        None => Ok(ticket_keys.named_issuer((address, id, &server.options, alpn))),
    };
    let resumption = match old.and_then(|old| old.resumption_for(server)) {
        Some(kept) => kept,
        None => ResumptionState::new(resumption_kinds, new_issuer)?,
    };

    let tls = TlsListener::new(server, alpn, address.transport, &resumption)?;
    Ok((Arc::new(tls), resumption))
}
