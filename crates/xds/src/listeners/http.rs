//! Builds the HTTP connection manager of a filter chain.
//!
//! One connection manager may serve several Gateway listeners (`Listener` here). It gets its routes by RDS, and changes
//! some request headers before routing (*early mutations*).

use std::sync::Arc;

use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use envoy_types::pb::envoy::config::core::v3::{Http3ProtocolOptions, TypedExtensionConfig};
use envoy_types::pb::envoy::config::listener::v3::{Filter, filter};
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation as ResponseMutation, Mutations,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    CodecType, RouteSpecifier,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter, Rds, RequestIdExtension,
};
use envoy_types::pb::envoy::extensions::http::early_header_mutation::header_mutation::v3::HeaderMutation;
use envoy_types::pb::envoy::extensions::request_id::uuid::v3::UuidRequestIdConfig;
use portcullis_ads::recovery::misdirected_table;
use portcullis_model::{Alpn, ClientOptions, Listener, RequestIdMode, RequestIdUse, TlsServer};

use super::client_certificate::CertificateForwarding;
use super::{
    client_filters, client_ip, connection_limit, header_mutations, http_filters, quic, request_settings,
    tracing, upgrades,
};
use crate::access_log::{self, LogPoint};
use crate::filters::forwarding;
use crate::filters::response_override::REDIRECT_HEADER;
use crate::names;
use crate::routes::{LISTENER_HEADER, UpstreamRecorder};
use crate::settings::Settings;
use crate::traffic_stats;
use crate::values::{ads_config_source, any, boolean, extension, http_filter};

/// The downstream transport.
pub(super) enum Downstream<'s> {
    /// Plaintext TCP.
    Plaintext,
    /// TLS over TCP.
    Tls(&'s TlsServer),
    /// TLS over TCP, with responses carrying this `Alt-Svc` value.
    TlsWithQuic(&'s TlsServer, String),
    /// QUIC, with responses carrying this `Alt-Svc` value.
    Quic(&'s TlsServer, Option<String>),
}

impl<'s> Downstream<'s> {
    fn server(&self) -> Option<&'s TlsServer> {
        match self {
            Downstream::Plaintext => None,
            Downstream::Tls(server) | Downstream::TlsWithQuic(server, _) | Downstream::Quic(server, _) => {
                Some(server)
            }
        }
    }

    /// The connection manager's codec. If ALPN has a single protocol, the codec is fixed to it, so that clients cannot
    /// use another even without ALPN.
    fn codec(&self) -> CodecType {
        if matches!(self, Downstream::Quic(..)) {
            return CodecType::Http3;
        }
        match self.server().map(|server| &*server.options.alpn) {
            Some([Alpn::H2]) => CodecType::Http2,
            Some([Alpn::Http11]) => CodecType::Http1,
            _ => CodecType::Auto,
        }
    }
}

/// The network filters that serve these listeners from a route table. A connection manager has only one set of client
/// options, so those of the first listener apply.
pub(super) fn network_filters(
    table: &str,
    downstream: &Downstream<'_>,
    listeners: &[&Arc<Listener>],
    upstreams: &UpstreamRecorder<'_>,
    settings: &Settings,
) -> Vec<Filter> {
    let Some(first_listener) = listeners.first() else { return Vec::new() };
    let alt_svc_filter = match downstream {
        Downstream::TlsWithQuic(_, value) | Downstream::Quic(_, Some(value)) => Some(alt_svc_mutation(value)),
        _ => None,
    };

    let mut access_log = access_log::for_listeners(listeners, LogPoint::Requests, upstreams);
    // An EnvoyPatchPolicy may address the user's own logs by their index. So the loggers for traffic statistics come last,
    // where they shift no index.
    access_log.extend(traffic_stats::loggers(listeners, super::local_replies::not_found_for_address()));

    let manager = HttpConnectionManager {
        codec_type: downstream.codec().into(),
        stat_prefix: "http".to_owned(),
        route_specifier: Some(RouteSpecifier::Rds(Rds {
            config_source: Some(ads_config_source()),
            route_config_name: table.to_owned(),
        })),
        http_filters: http_filters::for_listeners(listeners, alt_svc_filter, upstreams),
        access_log,
        upgrade_configs: vec![upgrades::config()],
        tracing: tracing::for_listeners(listeners, upstreams),
        http3_protocol_options: matches!(downstream, Downstream::Quic(..)).then(|| http3(settings)),
        request_id_extension: request_id(listeners),
        ..request_settings::manager(&first_listener.client, settings)
    };

    let copies_headers = listeners.iter().any(|listener| listener.copies_forwarding_headers);
    let header_copies =
        if copies_headers { forwarding::early_mutations(&first_listener.client) } else { Vec::new() };
    let manager = with_client_identity(manager, first_listener, downstream.server(), header_copies);
    connection_limit::before(network_filter(&manager), first_listener)
}

/// A connection manager that responds 421 to every request for a listener.
pub(super) fn misdirected(
    listener: &Arc<Listener>,
    codec: CodecType,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
) -> Filter {
    let listeners = &[listener];
    network_filter(&HttpConnectionManager {
        codec_type: codec.into(),
        stat_prefix: "http".to_owned(),
        route_specifier: Some(RouteSpecifier::RouteConfig(misdirected_table(""))),
        http3_protocol_options: (codec == CodecType::Http3).then(|| http3(settings)),
        http_filters: vec![http_filters::router(listeners, upstreams)],
        access_log: access_log::for_listeners(listeners, LogPoint::Requests, upstreams),
        ..request_settings::manager(&ClientOptions::default(), settings)
    })
}

fn network_filter(manager: &HttpConnectionManager) -> Filter {
    Filter {
        name: "envoy.filters.network.http_connection_manager".to_owned(),
        config_type: Some(filter::ConfigType::TypedConfig(any(manager))),
    }
}

/// The filter that sets Alt-Svc (RFC 7838 §3) on every response, overriding the backend's.
fn alt_svc_mutation(value: &str) -> HttpFilter {
    let header = header_mutations::set("alt-svc", value);
    let mutations =
        Mutations { response_mutations: header_mutations::list([header]), ..Mutations::default() };
    let filter = ResponseMutation { mutations: Some(mutations), ..ResponseMutation::default() };
    http_filter("envoy.filters.http.header_mutation/alt-svc", &filter)
}

/// The HTTP/3 options. They are set only on a connection manager that serves HTTP/3, because Envoy logs a warning about
/// extended CONNECT for each listener that has them.
fn http3(settings: &Settings) -> Http3ProtocolOptions {
    Http3ProtocolOptions {
        quic_protocol_options: Some(quic::protocol_options(settings)),
        allow_extended_connect: true,
        // As in HTTP/2, a target or header value may have non-ASCII bytes.
        disallow_obs_text: Some(boolean(false)),
        ..Http3ProtocolOptions::default()
    }
}

/// Adds the settings that identify the client and its request to backends, and the filters of the listener's client
/// options.
fn with_client_identity(
    mut manager: HttpConnectionManager,
    listener: &Listener,
    server: Option<&TlsServer>,
    header_copies: Vec<Action>,
) -> HttpConnectionManager {
    use RequestIdMode::{Generate, Preserve, PreserveOrGenerate};
    let options = &listener.client;

    let client_mode = server.and_then(|server| server.clients.as_ref()).map(|clients| clients.mode);
    let certificate_forwarding = CertificateForwarding::new(client_mode, options.headers.xfcc.as_ref());
    certificate_forwarding.configure(&mut manager);

    client_ip::configure(&mut manager, &options.client_ip);
    manager.forward_proto_config = client_ip::scheme_by_port(options);

    let request_id = options.headers.request_id.unwrap_or(Generate);
    manager.generate_request_id = Some(boolean(matches!(request_id, Generate | PreserveOrGenerate)));
    manager.preserve_external_request_id = matches!(request_id, Preserve | PreserveOrGenerate);

    let tls_listener = server.is_some().then(|| names::tls_listener(listener));
    manager.early_header_mutation_extensions =
        vec![early_mutations(options, header_copies, tls_listener.as_deref(), &certificate_forwarding)];

    let first_filters = client_filters::before_chain(listener, certificate_forwarding.leftover_header());
    manager.http_filters.splice(..0, first_filters);
    manager
}

/// The changes to a request before routing. The changes of the listener's policy come first. Our own changes follow, and
/// overwrite or remove our internal headers, so that a policy cannot forge those any more than a client can.
fn early_mutations(
    options: &ClientOptions,
    header_copies: Vec<Action>,
    tls_listener: Option<&str>,
    certificate_forwarding: &CertificateForwarding<'_>,
) -> TypedExtensionConfig {
    let mut actions = header_mutations::actions(&options.headers.early_request);

    // The received forwarding headers are copied before they are replaced.
    actions.extend(header_copies);
    actions.extend(client_ip::early_mutations(options));
    actions.extend(client_ip::scheme_mutation(options.scheme));

    // Several TLS listeners share a route table, which tells them apart by this header.
    if let Some(name) = tls_listener {
        actions.push(header_mutations::set(LISTENER_HEADER, name));
    }

    actions.extend(client_ip::untrusted_removals(options));

    // This header marks the internal redirects of response overrides, so a client must not send it.
    actions.push(header_mutations::remove(REDIRECT_HEADER));
    actions.extend(upgrades::early_mutations());
    actions.extend(certificate_forwarding.early_mutations());
    extension("header_mutation", &HeaderMutation { mutations: header_mutations::list(actions) })
}

/// The setting for how request IDs interact with tracing. `None` if the listeners use Envoy's default.
fn request_id(listeners: &[&Arc<Listener>]) -> Option<RequestIdExtension> {
    // `tuning` holds the listener's options, such as telemetry settings.
    let options = listeners.first()?.tuning.request_id;
    if options == RequestIdUse::default() {
        return None;
    }

    let config = UuidRequestIdConfig {
        pack_trace_reason: Some(boolean(options.packs)),
        use_request_id_for_trace_sampling: Some(boolean(options.samples)),
    };
    Some(RequestIdExtension { typed_config: Some(any(&config)) })
}
