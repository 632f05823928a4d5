//! The client options (ClientTrafficPolicy) of a port's listeners, with the process-wide limits as their defaults.

use std::sync::Arc;

use portcullis_model::{
    ClientNetworks, ClientOptions, ListenerChange, ListenerId, ListenerProtocol, Port, SocketOptions,
};
use portcullis_routing::ByListener;

use crate::limits::{Bytes, GrowingWindows, HEAD_SIZE_RANGE, Limits, WINDOW_SIZE_RANGE};

/// The listeners of a port that have client options. Most ports have none.
#[derive(Default)]
pub(crate) struct PortClients {
    /// What applies to a connection before its listener is known.
    pub(crate) socket: SocketOptions,
    /// See [`Port::proxy_protocol_peers`].
    pub(crate) proxy_protocol_peers: Option<Arc<ClientNetworks>>,
    plaintext: Option<Arc<ClientSettings>>,
    listeners: ByListener<Arc<ClientSettings>>,
}

/// A listener's client options.
pub(crate) struct ClientSettings {
    pub(crate) listener: ListenerId,
    pub(crate) options: Arc<ClientOptions>,
    /// The process-wide limits, as the options override them.
    pub(crate) limits: Limits,
}

impl PortClients {
    /// The next version, in which only changed options are compiled again.
    pub(super) fn update(
        &self,
        port: &Port,
        changes: &[ListenerChange],
        has_plaintext: bool,
        defaults: &Limits,
    ) -> PortClients {
        let mut listeners = self.listeners.clone();
        for change in changes {
            let Some(id) = change.id() else { continue };
            let Some(listener) = &change.new else {
                listeners.set(id, None);
                continue;
            };
            let options = &listener.client;
            if change.old.as_ref().is_some_and(|old| Arc::ptr_eq(options, &old.client)) {
                continue;
            }

            if **options == ClientOptions::default() {
                listeners.set(id, None);
            } else {
                let limits = overridden_limits(defaults, options);
                let settings = ClientSettings { listener: id.clone(), options: Arc::clone(options), limits };
                listeners.set(id, Some(Arc::new(settings)));
            }
        }

        // A plaintext connection has no SNI to select a listener, so it gets the settings of the first HTTP listener.
        let mut plaintext = None;
        if has_plaintext
            && !listeners.is_empty()
            && let Some(first) =
                port.listeners.iter().find(|listener| matches!(listener.protocol, ListenerProtocol::Http))
        {
            plaintext = listeners.get(&first.id).cloned();
        }
        let proxy_protocol_peers =
            if listeners.is_empty() { None } else { port.proxy_protocol_peers().cloned() };
        PortClients { socket: port.socket_options(), proxy_protocol_peers, plaintext, listeners }
    }

    /// Whether no listener has options.
    pub(crate) fn is_empty(&self) -> bool {
        self.listeners.is_empty()
    }

    /// The settings of a listener, if it has any.
    pub(crate) fn listener(&self, id: &ListenerId) -> Option<&Arc<ClientSettings>> {
        self.listeners.get(id)
    }

    /// The settings of plaintext HTTP connections: see [`Port::plaintext_options`].
    pub(crate) fn plaintext(&self) -> Option<&Arc<ClientSettings>> {
        self.plaintext.as_ref()
    }
}

/// The process-wide limits, overridden by those that a listener's options set. Sizes are clamped to their allowed ranges.
fn overridden_limits(defaults: &Limits, options: &ClientOptions) -> Limits {
    let ClientOptions { connection, timeouts, http2, .. } = options;
    let clamped_size = |bytes: Option<u32>, (least, most): (Bytes, Bytes)| {
        bytes.map(|bytes| Bytes(bytes as usize).clamp(least, most))
    };
    let keepalive = http2.keepalive.unwrap_or_default();

    // HTTP/2 flow-control windows normally grow with the traffic. If the listener configures their size, they stay at it.
    let sets_window = http2.stream_window.is_some() || http2.connection_window.is_some();
    let h2 = defaults.growing_windows.h2 && !sets_window;
    Limits {
        head_bytes: clamped_size(connection.max_head_bytes, HEAD_SIZE_RANGE).unwrap_or(defaults.head_bytes),
        head_timeout: timeouts.request_head.unwrap_or(defaults.head_timeout),
        idle_timeout: timeouts.http_idle.unwrap_or(defaults.idle_timeout),
        tcp_idle_timeout: timeouts.tcp_idle.unwrap_or(defaults.tcp_idle_timeout),
        h2_streams: http2.max_streams.map_or(defaults.h2_streams, |streams| streams as usize),
        h2_window_bytes: clamped_size(http2.stream_window, WINDOW_SIZE_RANGE)
            .unwrap_or(defaults.h2_window_bytes),
        h2_connection_window_bytes: clamped_size(http2.connection_window, WINDOW_SIZE_RANGE)
            .unwrap_or(defaults.h2_connection_window_bytes),
        h2_ping: keepalive.interval.unwrap_or(defaults.h2_ping),
        h2_ping_timeout: keepalive.timeout.unwrap_or(defaults.h2_ping_timeout),
        growing_windows: GrowingWindows { h2, ..defaults.growing_windows },
        ..defaults.clone()
    }
}
