//! The HTTP connection manager.

use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::envoy::config::common::mutation_rules::v3::{
    HeaderMutation as Mutation, header_mutation::Action,
};
use envoy_types::pb::envoy::config::core::v3::http_protocol_options::HeadersWithUnderscoresAction;
use envoy_types::pb::envoy::config::core::v3::{
    CidrRange, Http1ProtocolOptions, Http2ProtocolOptions, Http3ProtocolOptions, HttpProtocolOptions, KeepaliveSettings, TypedExtensionConfig,
};
use envoy_types::pb::envoy::config::listener::v3::{Filter, filter};
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation as ResponseMutation, Mutations,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    CodecType, InternalAddressConfig, PathWithEscapedSlashesAction, RouteSpecifier,
    ServerHeaderTransformation,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter, Rds, RequestIdExtension, http_filter,
};
use envoy_types::pb::envoy::extensions::http::early_header_mutation::header_mutation::v3::HeaderMutation;
use envoy_types::pb::envoy::extensions::request_id::uuid::v3::UuidRequestIdConfig;
use portcullis_ads::recovery::misdirected_table;
use portcullis_model::{Alpn, ClientMode, Listener, RequestIdUse, TlsServer};

use super::{client_certificate, http_filters, local_replies, quic, tracing, upgrades};
use crate::access_log::{self, LogPoint};
use crate::names;
use crate::routes::{LISTENER_HEADER, UpstreamRecorder, header_with_operators};
use crate::settings::{MAX_HEADER_FIELDS, Settings};
use crate::values::{ads_config_source, any, boolean, duration, number};

/// The default host of HTTP/1.0 requests. It is an IP address, so only listeners without a hostname match it.
const NO_HOST: &str = "0.0.0.0";
/// The max-age of the Alt-Svc header, in seconds.
const ALT_SVC_MAX_AGE: u32 = 86_400;
/// How long a draining connection stays open after its client is notified. For HTTP/2 and 3 one round trip is
/// enough to receive the requests in flight. For HTTP/1 the close follows a `connection: close` response only after
/// this time, which delays clients that read until EOF.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval of keepalive pings to HTTP/2 clients, as in the native proxy.
const PING_INTERVAL: Duration = Duration::from_secs(60);

/// The downstream transport.
pub(super) enum Downstream<'s> {
    /// Plaintext TCP.
    Plaintext,
    /// TLS over TCP.
    Tls(&'s TlsServer),
    /// TLS over TCP, with responses advertising HTTP/3 on this port.
    TlsWithQuic(&'s TlsServer, u16),
    /// QUIC.
    Quic(&'s TlsServer),
}

impl<'s> Downstream<'s> {
    fn server(&self) -> Option<&'s TlsServer> {
        match self {
            Downstream::Plaintext => None,
            Downstream::Tls(server) | Downstream::TlsWithQuic(server, _) | Downstream::Quic(server) => {
                Some(server)
            }
        }
    }

    /// If ALPN has a single protocol, the codec is fixed to it, so that clients cannot use another even without
    /// ALPN.
    fn codec(&self) -> CodecType {
        match (self, self.server().map(|server| &*server.options.alpn)) {
            (Downstream::Quic(_), _) => CodecType::Http3,
            (_, Some([Alpn::H2])) => CodecType::Http2,
            (_, Some([Alpn::Http11])) => CodecType::Http1,
            _ => CodecType::Auto,
        }
    }
}

/// The connection manager that serves these listeners from a route table.
pub(super) fn manager(
    table: &str,
    downstream: &Downstream<'_>,
    listeners: &[&Arc<Listener>],
    upstreams: &UpstreamRecorder<'_>,
    settings: &Settings,
) -> Filter {
    let alt_svc_filter = match downstream {
        Downstream::TlsWithQuic(_, port) => Some(alt_svc(*port)),
        _ => None,
    };
    let manager = HttpConnectionManager {
        codec_type: downstream.codec().into(),
        stat_prefix: "http".to_owned(),
        route_specifier: Some(RouteSpecifier::Rds(Rds {
            config_source: Some(ads_config_source()),
            route_config_name: table.to_owned(),
        })),
        http_filters: http_filters::for_listeners(listeners, alt_svc_filter, upstreams),
        access_log: access_log::for_listeners(listeners, LogPoint::Requests, upstreams),
        upgrade_configs: vec![upgrades::config()],
        tracing: tracing::for_listeners(listeners, upstreams),
        http3_protocol_options: matches!(downstream, Downstream::Quic(_)).then(|| http3(settings)),
        request_id_extension: request_id(listeners),
        ..request_settings(settings)
    };
    let tls_listener =
        listeners.first().filter(|_| downstream.server().is_some()).map(|one| names::tls_listener(one));
    network_filter(&with_client_identity(manager, downstream.server(), tls_listener.as_deref()))
}

/// A connection manager that responds 421 to every HTTP/3 request for a listener.
pub(super) fn misdirected(
    listener: &Arc<Listener>,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
) -> Filter {
    let listeners = &[listener];
    network_filter(&HttpConnectionManager {
        codec_type: CodecType::Http3.into(),
        stat_prefix: "http".to_owned(),
        route_specifier: Some(RouteSpecifier::RouteConfig(misdirected_table(""))),
        http3_protocol_options: Some(http3(settings)),
        http_filters: vec![http_filters::router(listeners, upstreams)],
        access_log: access_log::for_listeners(listeners, LogPoint::Requests, upstreams),
        ..request_settings(settings)
    })
}

fn network_filter(manager: &HttpConnectionManager) -> Filter {
    Filter {
        name: "envoy.filters.network.http_connection_manager".to_owned(),
        config_type: Some(filter::ConfigType::TypedConfig(any(manager))),
    }
}

/// The filter that sets Alt-Svc (RFC 7838 §3) on every response, overriding the backend's.
fn alt_svc(port: u16) -> HttpFilter {
    let header = header_with_operators("alt-svc", &format!("h3=\":{port}\"; ma={ALT_SVC_MAX_AGE}"));
    let mutation = Mutation { action: Some(Action::Append(header)) };
    let mutations = Mutations { response_mutations: vec![mutation], ..Mutations::default() };
    let filter = ResponseMutation { mutations: Some(mutations), ..ResponseMutation::default() };
    HttpFilter {
        name: "envoy.filters.http.header_mutation/alt-svc".to_owned(),
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&filter))),
        ..HttpFilter::default()
    }
}

/// The settings for parsing and limiting requests.
fn request_settings(settings: &Settings) -> HttpConnectionManager {
    HttpConnectionManager {
        normalize_path: Some(boolean(true)),
        merge_slashes: false,
        path_with_escaped_slashes_action: PathWithEscapedSlashesAction::KeepUnchanged.into(),
        max_request_headers_kb: Some(number(settings.head_kibibytes)),
        request_headers_timeout: Some(duration(settings.head_timeout)),
        // Bodies have no total timeout here; rules set their own.
        stream_idle_timeout: Some(duration(settings.stream_idle_timeout)),
        stream_flush_timeout: Some(duration(settings.send_timeout)),
        // A backend can then reject an upload before it is sent. This also forwards 103.
        proxy_100_continue: true,
        delayed_close_timeout: Some(duration(Duration::from_secs(1))),
        drain_timeout: Some(duration(DRAIN_TIMEOUT)),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: Some(duration(settings.idle_timeout)),
            max_headers_count: Some(number(MAX_HEADER_FIELDS)),
            headers_with_underscores_action: HeadersWithUnderscoresAction::Allow.into(),
            ..HttpProtocolOptions::default()
        }),
        http_protocol_options: Some(Http1ProtocolOptions {
            enable_trailers: true,
            allow_custom_methods: true,
            ignore_http_11_upgrade: upgrades::ignored_protocols(),
            accept_http_10: true,
            default_host_for_http_10: NO_HOST.to_owned(),
            ..Http1ProtocolOptions::default()
        }),
        http2_protocol_options: Some(Http2ProtocolOptions {
            max_concurrent_streams: Some(number(settings.streams)),
            allow_connect: true,
            connection_keepalive: Some(keepalive(settings)),
            // A malformed request resets only its own stream.
            override_stream_error_on_invalid_http_message: Some(boolean(true)),
            ..Http2ProtocolOptions::default()
        }),
        server_header_transformation: ServerHeaderTransformation::PassThrough.into(),
        local_reply_config: Some(local_replies::config()),
        ..HttpConnectionManager::default()
    }
}

/// Detects dead HTTP/2 clients, whose streams may have no idle timeout. A PING can queue behind a response, so its reply gets
/// as much time as a slow reader.
fn keepalive(settings: &Settings) -> KeepaliveSettings {
    KeepaliveSettings {
        interval: Some(duration(PING_INTERVAL.min(settings.send_timeout))),
        timeout: Some(duration(settings.send_timeout)),
        ..KeepaliveSettings::default()
    }
}

/// Set only for HTTP/3, because Envoy logs a warning about extended CONNECT for each listener that has it.
fn http3(settings: &Settings) -> Http3ProtocolOptions {
    Http3ProtocolOptions {
        quic_protocol_options: Some(quic::protocol_options(settings)),
        allow_extended_connect: true,
        // As in HTTP/2, a target or header value may have non-ASCII bytes.
        disallow_obs_text: Some(boolean(false)),
        ..Http3ProtocolOptions::default()
    }
}

/// The settings that identify the client to backends. Client-supplied values are never trusted.
fn with_client_identity(
    manager: HttpConnectionManager,
    server: Option<&TlsServer>,
    listener: Option<&str>,
) -> HttpConnectionManager {
    let mode = server.and_then(|server| server.clients.as_ref()).map(|clients| clients.mode);
    let mut manager = HttpConnectionManager {
        use_remote_address: Some(boolean(true)),
        // Envoy would append its own address for clients on the same host.
        skip_xff_append: true,
        // Only internal addresses may set timeouts and retries with x-envoy-* headers, so none is internal.
        internal_address_config: Some(InternalAddressConfig {
            cidr_ranges: vec![unused_address()],
            unix_sockets: false,
        }),
        generate_request_id: Some(boolean(true)),
        early_header_mutation_extensions: vec![early_mutations(listener, mode)],
        ..manager
    };
    client_certificate::forward(&mut manager, mode);
    manager
}

/// An address that no client has. An empty list would mean all private addresses.
fn unused_address() -> CidrRange {
    CidrRange { address_prefix: "0.0.0.0".to_owned(), prefix_len: Some(number(32)) }
}

/// The changes to a request before routing. They overwrite the forwarding headers and our own, whatever the client sent.
fn early_mutations(listener: Option<&str>, mode: Option<ClientMode>) -> TypedExtensionConfig {
    let set = [
        ("x-forwarded-for", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"),
        ("x-forwarded-host", "%REQ(:authority)%"),
    ];
    let set = set.into_iter().chain(listener.map(|listener| (LISTENER_HEADER, listener)));
    let set = set.map(|(name, value)| Action::Append(header_with_operators(name, value)));
    let removed = ["forwarded", "x-forwarded-port"].map(|name| Action::Remove(name.to_owned()));
    let actions = set
        .chain(removed)
        .chain(upgrades::early_mutations())
        .chain(client_certificate::early_mutations(mode));
    let mutation =
        HeaderMutation { mutations: actions.map(|action| Mutation { action: Some(action) }).collect() };
    TypedExtensionConfig { name: "header_mutation".to_owned(), typed_config: Some(any(&mutation)) }
}

/// How request IDs interact with tracing, unless that is the default.
fn request_id(listeners: &[&Arc<Listener>]) -> Option<RequestIdExtension> {
    // `tuning` holds the listener's options, such as telemetry settings.
    let options = listeners.first().map(|listener| listener.tuning.request_id).unwrap_or_default();
    let config = UuidRequestIdConfig {
        pack_trace_reason: Some(boolean(options.packs)),
        use_request_id_for_trace_sampling: Some(boolean(options.samples)),
    };
    (options != RequestIdUse::default()).then(|| RequestIdExtension { typed_config: Some(any(&config)) })
}
