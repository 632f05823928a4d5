//! The connection manager's settings for parsing and limiting requests. A listener's options override the defaults.

use std::time::Duration;

use envoy_types::pb::envoy::config::accesslog::v3::AccessLogFilter;
use envoy_types::pb::envoy::config::core::v3::http_protocol_options::HeadersWithUnderscoresAction;
use envoy_types::pb::envoy::config::core::v3::{
    Http1ProtocolOptions, Http2ProtocolOptions, HttpProtocolOptions, KeepaliveSettings,
    SchemeHeaderTransformation,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    PathWithEscapedSlashesAction, ServerHeaderTransformation,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, LocalReplyConfig, ResponseMapper,
};
use portcullis_model::{ClientOptions, EscapedSlashes, Http1Options, PathOptions, UnderscoreAction};

use super::{local_replies, upgrades};
use crate::access_log;
use crate::connection_options::{self, Http1Format, unless_zero};
use crate::settings::{MAX_HEADER_FIELDS, Settings};
use crate::values::{boolean, duration, number, percent, string_match};

/// The host of an HTTP/1.0 request that has no `Host`. It is an IP address, so only listeners without a hostname match it.
const NO_HOST: &str = "0.0.0.0";
/// How long a draining connection stays open after its client is notified.
///
/// For HTTP/2 and 3, it need only cover one round trip, in which the requests that are already on their way arrive. For
/// HTTP/1 it should be short: even after a `connection: close` response, Envoy closes the connection only when this time
/// is over, which delays clients that read until EOF.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval of keepalive pings to HTTP/2 clients, as in Portcullis's native proxy.
const PING_INTERVAL: Duration = Duration::from_secs(60);
/// The flow control window of a client's HTTP/2 stream, in bytes. It allows about 300 Mbit/s at a round trip of 100 ms. A
/// larger window would cost memory, because Envoy also buffers this much of a response that the client does not read.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// The largest limit on a request's head that Envoy accepts, in KiB.
const MAX_HEAD_KIBIBYTES: u32 = 8192;

/// A connection manager that has only the settings for parsing and limiting requests.
pub(super) fn manager(options: &ClientOptions, settings: &Settings) -> HttpConnectionManager {
    let ClientOptions { connection, timeouts, .. } = options;
    let head_kibibytes =
        connection.max_head_bytes.map(|bytes| bytes.div_ceil(1024).clamp(1, MAX_HEAD_KIBIBYTES));
    let match_upstream = SchemeHeaderTransformation { match_upstream: true, transformation: None };

    HttpConnectionManager {
        normalize_path: Some(boolean(true)),
        merge_slashes: options.path.merge_slashes,
        path_with_escaped_slashes_action: escaped_slashes(options.path.escaped_slashes).into(),
        strip_trailing_host_dot: options.headers.strip_trailing_host_dot,
        scheme_header_transformation: options.scheme_matches_backend.then_some(match_upstream),
        max_request_headers_kb: Some(number(head_kibibytes.unwrap_or(settings.head_kibibytes))),
        request_headers_timeout: Some(duration(timeouts.request_head.unwrap_or(settings.head_timeout))),
        request_timeout: timeouts.request_received.map(duration),
        stream_idle_timeout: Some(duration(timeouts.stream_idle.unwrap_or(settings.stream_idle_timeout))),
        stream_flush_timeout: Some(duration(settings.send_timeout)),
        // The backend answers `Expect: 100-continue`, and so can reject an upload before it is sent. This setting also
        // forwards 103 Early Hints.
        proxy_100_continue: true,
        delayed_close_timeout: Some(duration(Duration::from_secs(1))),
        drain_timeout: Some(duration(DRAIN_TIMEOUT)),
        http1_safe_max_connection_duration: connection.max_duration.is_some()
            && !options.http1.close_at_max_duration,
        common_http_protocol_options: Some(common_options(options, settings)),
        http_protocol_options: Some(http1(&options.http1)),
        http2_protocol_options: Some(connection_options::http2(default_http2(settings), &options.http2)),
        server_header_transformation: ServerHeaderTransformation::PassThrough.into(),
        local_reply_config: Some(local_reply_config(options.path)),
        ..HttpConnectionManager::default()
    }
}

fn escaped_slashes(action: EscapedSlashes) -> PathWithEscapedSlashesAction {
    match action {
        EscapedSlashes::KeepUnchanged => PathWithEscapedSlashesAction::KeepUnchanged,
        EscapedSlashes::RejectRequest => PathWithEscapedSlashesAction::RejectRequest,
        EscapedSlashes::UnescapeAndForward => PathWithEscapedSlashesAction::UnescapeAndForward,
        EscapedSlashes::UnescapeAndRedirect => PathWithEscapedSlashesAction::UnescapeAndRedirect,
    }
}

/// The local reply mappers, with one more to prevent an open redirect.
///
/// A listener may unescape `%2F` by redirecting to the unescaped path. Unless slashes are also merged, Envoy would then
/// redirect `/%2Fevil.test` to `//evil.test`, which a browser reads as another host. Such a request gets 400 instead.
fn local_reply_config(path: PathOptions) -> LocalReplyConfig {
    const REDIRECTS_TO_OTHER_HOST: &str =
        "response.code_details == 'path_normalization_failed' && request.path.startsWith('//')";

    let mut config = local_replies::config();
    if path.escaped_slashes == EscapedSlashes::UnescapeAndRedirect && !path.merge_slashes {
        config.mappers.push(ResponseMapper {
            filter: Some(AccessLogFilter {
                filter_specifier: Some(access_log::expression(REDIRECTS_TO_OTHER_HOST)),
            }),
            status_code: Some(number(400)),
            ..ResponseMapper::default()
        });
    }
    config
}

/// The options that apply to every HTTP version.
fn common_options(options: &ClientOptions, settings: &Settings) -> HttpProtocolOptions {
    let underscores = match options.headers.underscores {
        UnderscoreAction::Allow => HeadersWithUnderscoresAction::Allow,
        UnderscoreAction::RejectRequest => HeadersWithUnderscoresAction::RejectRequest,
        UnderscoreAction::DropHeader => HeadersWithUnderscoresAction::DropHeader,
    };
    HttpProtocolOptions {
        idle_timeout: Some(duration(options.timeouts.http_idle.unwrap_or(settings.idle_timeout))),
        max_connection_duration: options.connection.max_duration.and_then(unless_zero),
        max_connection_duration_jitter: options.connection.max_duration_jitter_percent.map(percent),
        max_stream_duration: options.connection.max_stream_duration.and_then(unless_zero),
        max_requests_per_connection: options.connection.max_requests.map(number),
        max_headers_count: Some(number(MAX_HEADER_FIELDS)),
        headers_with_underscores_action: underscores.into(),
        ..HttpProtocolOptions::default()
    }
}

fn http1(options: &Http1Options) -> Http1ProtocolOptions {
    let ignored_upgrades = options.ignored_upgrades.iter().map(string_match);
    let default_host = options.default_host.as_ref().map_or(NO_HOST, |host| host.as_str());
    Http1ProtocolOptions {
        allow_custom_methods: true,
        ignore_http_11_upgrade: upgrades::ignored_protocols().into_iter().chain(ignored_upgrades).collect(),
        accept_http_10: true,
        default_host_for_http_10: default_host.to_owned(),
        ..Http1Format::from_options(options).protocol_options()
    }
}

/// The HTTP/2 options before a listener's own override them.
fn default_http2(settings: &Settings) -> Http2ProtocolOptions {
    // Pings detect dead clients, whose streams may have no idle timeout. A PING may be queued behind a response that the
    // client reads slowly. So the client gets as much time to reply as it gets to read, which is `send_timeout`.
    let keepalive = KeepaliveSettings {
        interval: Some(duration(PING_INTERVAL.min(settings.send_timeout))),
        timeout: Some(duration(settings.send_timeout)),
        ..KeepaliveSettings::default()
    };
    Http2ProtocolOptions {
        max_concurrent_streams: Some(number(settings.streams)),
        initial_stream_window_size: Some(number(STREAM_WINDOW_BYTES)),
        allow_connect: true,
        connection_keepalive: Some(keepalive),
        // A malformed request resets only its own stream.
        override_stream_error_on_invalid_http_message: Some(boolean(true)),
        ..Http2ProtocolOptions::default()
    }
}
