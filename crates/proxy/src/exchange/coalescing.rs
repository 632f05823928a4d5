//! Requests that a browser sends over the QUIC connection of another listener, whose certificate is valid for their host too.
//!
//! Over HTTP/2, one 421 makes Chromium open a connection for that host. Over HTTP/3, it tries the same connection again for
//! every request. So such a request is served if the connection has been through all that the host's own listener demands.
//! Otherwise that listener stops advertising HTTP/3.

use portcullis_model::{BindAddress, ClientOptions, Listener, ListenerProtocol, TlsServer, Transport};

use super::ConnectionContext;

/// Whether a request for `host`, which belongs to the listener `own`, is served on a connection of `accepting`.
#[cold]
pub(super) fn is_served(
    ctx: &ConnectionContext<'_>,
    accepting: &Listener,
    own: &Listener,
    host: &str,
) -> bool {
    let (Some(accepting_tls), Some(own_tls)) = (quic_settings(accepting), quic_settings(own)) else {
        return false;
    };
    let is_valid_for_host = accepting_tls.all_certificates().any(|it| it.rank_for(host).is_some());
    let uses_quic = ctx.address().is_some_and(|address| address.transport == Transport::Udp);
    if !uses_quic || !is_valid_for_host {
        return false;
    }
    if has_same_handshake(accepting_tls, own_tls) && has_same_options(&accepting.client, &own.client) {
        return true;
    }

    // Any tenant can have a self-signed certificate for a neighbour's host, and must not switch its HTTP/3 off that way.
    if accepting.id.owner.namespace == own.id.owner.namespace {
        withdraw_http3(ctx, own);
    }
    false
}

fn quic_settings(listener: &Listener) -> Option<&TlsServer> {
    match &listener.protocol {
        ListenerProtocol::Http3(server) => server.as_deref(),
        _ => None,
    }
}

/// The certificates may differ, because it is for the client to accept those.
fn has_same_handshake(accepting: &TlsServer, own: &TlsServer) -> bool {
    let TlsServer { certificates: _, options, clients, by_host } = own;
    *options == accepting.options
        && *clients == accepting.clients
        && by_host.is_empty()
        && accepting.by_host.is_empty()
}

/// A request has the options of its connection's listener. Each listener counts only its own connections against its limit.
fn has_same_options(accepting: &ClientOptions, own: &ClientOptions) -> bool {
    accepting == own && own.connection.max_connections.is_none()
}

fn withdraw_http3(ctx: &ConnectionContext<'_>, listener: &Listener) {
    let Some(address) = ctx.address() else { return };
    let config = ctx.worker.config();
    for transport in [Transport::Tcp, Transport::Udp] {
        if let Some(served) = config.port(&BindAddress { transport, ..*address }) {
            served.tls.withdraw_http3(&listener.id);
        }
    }
}
