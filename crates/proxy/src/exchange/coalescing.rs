//! Connection coalescing: a browser sends a request over the QUIC connection of another listener, because that
//! listener's certificate is valid for the request's host too.
//!
//! The usual response to such a request is 421. Over HTTP/2, one 421 makes Chromium open a new connection for that host.
//! Over HTTP/3, Chromium tries the same connection again for every request.
//!
//! So over HTTP/3 the request is served, if the connection meets all requirements of the host's own listener. If it does
//! not, the host's own listener stops advertising HTTP/3, so that browsers go back to HTTP/2.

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

    // The request cannot be served, so `requested` should stop advertising HTTP/3. But any tenant can give its listener a
    // self-signed certificate for another tenant's host, and could then switch off that tenant's HTTP/3. So this is done
    // only if both listeners are in one namespace.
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

/// Whether two listeners require the same of a TLS handshake. Their certificates may differ: the client has already
/// decided to accept the connection's certificate. TLS settings for single hosts are not compared, so neither listener may
/// have any.
fn has_same_handshake(accepting: &TlsServer, requested: &TlsServer) -> bool {
    let TlsServer { certificates: _, options, clients, by_host } = requested;
    *options == accepting.options
        && *clients == accepting.clients
        && by_host.is_empty()
        && accepting.by_host.is_empty()
}

/// Whether the requested listener's client options would be enforced on the accepting listener's connection.
///
/// A request gets the options of its connection's listener, so the options must be equal. The requested listener must also
/// have no connection limit: a listener counts only its own connections, so the limit would be bypassed.
fn has_same_options(accepting: &ClientOptions, requested: &ClientOptions) -> bool {
    accepting == requested && requested.connection.max_connections.is_none()
}

/// Stops a listener from advertising HTTP/3, on both the TCP and the UDP side of its port.
fn withdraw_http3(ctx: &ConnectionContext<'_>, listener: &Listener) {
    let Some(address) = ctx.address() else { return };
    let config = ctx.worker.config();
    for transport in [Transport::Tcp, Transport::Udp] {
        if let Some(port) = config.port(&BindAddress { transport, ..*address }) {
            port.tls.withdraw_http3(&listener.id);
        }
    }
}
