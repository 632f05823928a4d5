//! Connection coalescing: a browser sends a request over the QUIC connection of another listener, because that
//! listener's certificate is valid for the request's host too.
//!
//! Over HTTP/2, one 421 makes Chromium open a connection for that host. Over HTTP/3, it tries the same connection again
//! for every request. So such a request is served if the connection meets all requirements of the host's own listener.
//! Otherwise that listener stops advertising HTTP/3.

use portcullis_model::{BindAddress, ClientOptions, Listener, ListenerProtocol, TlsServer, Transport};

use super::ConnectionContext;

/// Whether a request for `host`, which belongs to the listener `requested`, may be served on a connection that the
/// listener `accepting` has accepted.
#[cold]
pub(super) fn is_served(
    ctx: &ConnectionContext<'_>,
    accepting: &Listener,
    requested: &Listener,
    host: &str,
) -> bool {
    let (Some(accepting_tls), Some(requested_tls)) = (quic_settings(accepting), quic_settings(requested))
    else {
        return false;
    };

    let is_valid_for_host =
        accepting_tls.all_certificates().any(|certificate| certificate.rank_for(host).is_some());
    let uses_quic = ctx.address().is_some_and(|address| address.transport == Transport::Udp);
    if !uses_quic || !is_valid_for_host {
        return false;
    }

    if has_same_handshake(accepting_tls, requested_tls)
        && has_same_options(&accepting.client, &requested.client)
    {
        return true;
    }

    // Any tenant can have a self-signed certificate for a neighbour's host. That must not switch off the neighbour's
    // HTTP/3, so only a listener of the same namespace has this effect.
    if accepting.id.owner.namespace == requested.id.owner.namespace {
        withdraw_http3(ctx, requested);
    }
    false
}

/// The TLS settings of a listener that serves HTTP/3. `None` for any other.
fn quic_settings(listener: &Listener) -> Option<&TlsServer> {
    match &listener.protocol {
        ListenerProtocol::Http3(server) => server.as_deref(),
        _ => None,
    }
}

/// Whether two listeners require the same of a TLS handshake. Their certificates may differ, because it is for the
/// client to accept those. Settings by host are not compared, so neither may have any.
fn has_same_handshake(accepting: &TlsServer, requested: &TlsServer) -> bool {
    let TlsServer { certificates: _, options, clients, by_host } = requested;
    *options == accepting.options
        && *clients == accepting.clients
        && by_host.is_empty()
        && accepting.by_host.is_empty()
}

/// Whether the requested listener's client options hold on the other's connection. A request gets the options of its
/// connection's listener, so they must be equal. A connection limit would be bypassed, because each listener counts
/// only its own connections.
fn has_same_options(accepting: &ClientOptions, requested: &ClientOptions) -> bool {
    accepting == requested && requested.connection.max_connections.is_none()
}

/// Stops a listener from advertising HTTP/3, on both the TCP and the UDP side of its port.
fn withdraw_http3(ctx: &ConnectionContext<'_>, listener: &Listener) {
    let Some(address) = ctx.address() else { return };
    let config = ctx.worker.config();
    for transport in [Transport::Tcp, Transport::Udp] {
        if let Some(served) = config.port(&BindAddress { transport, ..*address }) {
            served.tls.withdraw_http3(&listener.id);
        }
    }
}
