//! Settings that listeners and clusters have in common: socket options, HTTP/1 and HTTP/2.

use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3::http1_protocol_options::HeaderKeyFormat;
use envoy_types::pb::envoy::config::core::v3::http1_protocol_options::header_key_format::HeaderFormat;
use envoy_types::pb::envoy::config::core::v3::{
    self, Http1ProtocolOptions, Http2ProtocolOptions, KeepaliveSettings, SocketOption, socket_option,
};
use envoy_types::pb::envoy::extensions::http::header_formatters::preserve_case::v3::PreserveCaseFormatterConfig;
use portcullis_model::{Http1Options, Http2Keepalive, Http2Options, TcpKeepalive};

use crate::values::{boolean, duration, extension, number, percent, positive_duration};

/// The time allowed for the reply to a PING, unless a policy or the base settings have one.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(20);

/// The flow control window of an HTTP/2 connection, in bytes: the largest that HTTP/2 allows. Data that waits in a stalled
/// stream counts against this window, so with a smaller window a few stalled streams could block all other streams.
/// Memory is still bounded, by the windows of the streams.
const CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;

/// The HTTP/1 settings of a listener that apply towards its backends too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Http1Format {
    pub(crate) preserves_case: bool,
    pub(crate) drops_trailers: bool,
}

impl Http1Format {
    pub(crate) fn from_options(options: &Http1Options) -> Http1Format {
        Http1Format {
            preserves_case: options.preserve_header_case == Some(true),
            drops_trailers: options.trailers == Some(false),
        }
    }

    /// This format, which is a listener's, with the settings of a cluster's `options` taking precedence.
    pub(crate) fn overridden_by(self, options: portcullis_model::UpstreamHttp1Options) -> Http1Format {
        Http1Format {
            preserves_case: options.preserve_header_case.unwrap_or(self.preserves_case),
            drops_trailers: options.trailers.map_or(self.drops_trailers, |is_forwarded| !is_forwarded),
        }
    }

    pub(crate) fn protocol_options(self) -> Http1ProtocolOptions {
        let mut header_key_format = None;
        if self.preserves_case {
            let formatter = extension("preserve_case", &PreserveCaseFormatterConfig::default());
            header_key_format =
                Some(HeaderKeyFormat { header_format: Some(HeaderFormat::StatefulFormatter(formatter)) });
        }
        Http1ProtocolOptions {
            enable_trailers: !self.drops_trailers,
            header_key_format,
            ..Http1ProtocolOptions::default()
        }
    }
}

/// Envoy's HTTP/2 options: each setting from `options` if it is set there, and otherwise from `base`.
pub(crate) fn http2(base: Http2ProtocolOptions, options: &Http2Options) -> Http2ProtocolOptions {
    let resets_stream = options.close_on_invalid_message.map(|closes| boolean(!closes));
    Http2ProtocolOptions {
        initial_stream_window_size: options.stream_window.map(number).or(base.initial_stream_window_size),
        initial_connection_window_size: Some(number(
            options.connection_window.unwrap_or(CONNECTION_WINDOW_BYTES),
        )),
        max_concurrent_streams: options.max_streams.map(number).or(base.max_concurrent_streams),
        override_stream_error_on_invalid_http_message: resets_stream
            .or(base.override_stream_error_on_invalid_http_message),
        connection_keepalive: match &options.keepalive {
            Some(keepalive) => {
                Some(http2_keepalive(base.connection_keepalive.unwrap_or_default(), keepalive))
            }
            None => base.connection_keepalive,
        },
        ..base
    }
}

/// The `base` keepalive settings, overridden by those of a policy. An interval of zero turns the pings off.
fn http2_keepalive(base: KeepaliveSettings, keepalive: &Http2Keepalive) -> KeepaliveSettings {
    KeepaliveSettings {
        interval: keepalive.interval.map_or(base.interval, unless_zero),
        timeout: keepalive.timeout.map(positive_duration).or(base.timeout).or(Some(duration(PING_TIMEOUT))),
        interval_jitter: keepalive.jitter_percent.map(|jitter| percent(jitter.min(100))),
        connection_idle_interval: keepalive.idle_interval.and_then(unless_zero),
    }
}

/// Converts a limit for which zero means "no limit". Envoy rejects zero for these limits, and disables them when they are
/// unset. So zero becomes `None`.
pub(crate) fn unless_zero(limit: Duration) -> Option<envoy_types::pb::google::protobuf::Duration> {
    if limit.is_zero() { None } else { Some(positive_duration(limit)) }
}

/// Envoy's TCP keepalive settings. The kernel counts in whole seconds, from 1.
pub(crate) fn tcp_keepalive(keepalive: TcpKeepalive) -> v3::TcpKeepalive {
    let seconds = |time: Duration| number(u32::try_from(time.as_secs()).unwrap_or(u32::MAX).max(1));
    v3::TcpKeepalive {
        keepalive_probes: keepalive.probes.map(number),
        keepalive_time: keepalive.idle_time.map(seconds),
        keepalive_interval: keepalive.interval.map(seconds),
    }
}

/// The socket options that set the sizes of the send and receive buffers. Envoy identifies an option only by its number,
/// which depends on the operating system. These are the numbers of Linux.
pub(crate) fn socket_buffers(bytes: u32) -> Vec<SocketOption> {
    const SOL_SOCKET: i64 = 1;
    const SO_SNDBUF: i64 = 7;
    const SO_RCVBUF: i64 = 8;

    let option = |description: &str, name: i64| SocketOption {
        description: description.to_owned(),
        level: SOL_SOCKET,
        name,
        value: Some(socket_option::Value::IntValue(i32::try_from(bytes).unwrap_or(i32::MAX).into())),
        ..SocketOption::default()
    };
    vec![option("SO_SNDBUF", SO_SNDBUF), option("SO_RCVBUF", SO_RCVBUF)]
}
