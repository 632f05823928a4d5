//! Access log settings.
//!
//! A *sink* is where a log is written. *Command operators* are Envoy's placeholders, such as `%RESPONSE_CODE%`.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::json;

use super::sinks::{SinkBackend, SinkBackendRef, SinkHeader};
use crate::{
    cel::telemetry as rules,
    cluster_settings::ClusterSettings,
    schema::{object, open_enum},
};

object! {
    /// Access logs.
    pub struct AccessLog {
        /// Whether access logging is disabled.
        pub disable: Option<bool>,
        /// The logs. If absent, there is one log, which is written as JSON to standard output.
        pub settings: Vec<AccessLogSetting> [.items(1, 50)],
    }
}

object! {
    /// One log.
    pub struct AccessLogSetting {
        /// The format of an entry; JSON if absent.
        pub format: Option<Format>,
        /// CEL expressions over Envoy's attributes. An entry is logged if any holds, or if there are none.
        pub matches: Vec<Arc<str>> [.max_items(10)],
        /// Where entries are written.
        pub sinks: Vec<Sink> [.items(1, 50)] = crate::schema::RequiredField,
        /// What is logged.
        pub log_type as "type": Option<LogType>,
    }
}

open_enum! {
    /// What an access log records.
    pub enum LogType {
        /// Downstream connections.
        Listener = "Listener",
        /// Requests.
        Route = "Route",
        /// Upstream attempts.
        Upstream = "Upstream",
    }
}

object! {
    /// The format of an entry.
    #[derive(Eq)]
    pub struct Format {
        /// Text or JSON. Setting both is meaningful only for OpenTelemetry.
        pub format_type as "type": Option<FormatType>,
        /// The line, with command operators.
        pub text: Option<Arc<str>>,
        /// The fields of the line, with command operators.
        pub json: BTreeMap<Arc<str>, Arc<str>>,
    }
    rules rules::FORMAT
}

open_enum! {
    /// The formats of entries.
    pub enum FormatType {
        /// Text.
        Text = "Text",
        /// JSON.
        Json = "JSON",
    }
}

object! {
    /// An access log sink.
    pub struct Sink {
        /// Which of the fields applies.
        pub sink_type as "type": Option<SinkType>,
        /// Envoy's gRPC access log service (ALS).
        pub als: Option<AlsSink>,
        /// A file.
        pub file: Option<FileSink>,
        /// An OTLP collector.
        pub open_telemetry as "openTelemetry": Option<OpenTelemetryLog>,
    }
    rules rules::ACCESS_LOG_SINK
}

open_enum! {
    /// The types of access log sinks.
    pub enum SinkType {
        /// Envoy's gRPC access log service (ALS).
        Als = "ALS",
        /// A file.
        File = "File",
        /// An OTLP collector.
        OpenTelemetry = "OpenTelemetry",
    }
}

object! {
    /// A file.
    #[derive(Eq)]
    pub struct FileSink {
        /// The path of the file; `/dev/stdout` if absent.
        pub path: Option<Arc<str>> [.min_length(1)],
    }
}

object! {
    /// Envoy's gRPC access log service (ALS).
    pub struct AlsSink {
        /// The deprecated single backend, which is no longer accepted.
        pub backend_ref as "backendRef": Option<SinkBackendRef> => unindexed,
        /// The service's backends.
        pub backend_refs as "backendRefs": Vec<SinkBackend> [.max_items(16)],
        /// The settings for connections to the service.
        pub backend_settings as "backendSettings": Option<ClusterSettings>,
        /// Additional headers to log.
        pub http: Option<AlsHeaders>,
        /// The name of the log.
        pub log_name as "logName": Option<Arc<str>> [.min_length(1)],
        /// Whether requests or connections are logged.
        pub als_type as "type": AlsType,
    }
    rules rules::ALS
}

open_enum! {
    /// What an access log service receives.
    pub enum AlsType {
        /// Requests.
        Http = "HTTP",
        /// Connections.
        Tcp = "TCP",
    }
}

object! {
    /// Additional headers to log.
    #[derive(Eq)]
    pub struct AlsHeaders {
        /// Request headers.
        pub request_headers as "requestHeaders": Vec<Arc<str>>,
        /// Response headers.
        pub response_headers as "responseHeaders": Vec<Arc<str>>,
        /// Response trailers.
        pub response_trailers as "responseTrailers": Vec<Arc<str>>,
    }
}

object! {
    /// An OTLP collector for access logs.
    pub struct OpenTelemetryLog {
        /// The deprecated single backend, which is no longer accepted.
        pub backend_ref as "backendRef": Option<SinkBackendRef> => unindexed,
        /// The collector's backends.
        pub backend_refs as "backendRefs": Vec<SinkBackend> [.max_items(16)],
        /// The settings for connections to the collector.
        pub backend_settings as "backendSettings": Option<ClusterSettings>,
        /// Additional request headers.
        pub headers: Vec<SinkHeader> [.items(1, 32)],
        /// The collector's host. Deprecated in favour of `backendRefs`.
        pub host: Option<Arc<str>>,
        /// The collector's port. Deprecated in favour of `backendRefs`.
        pub port: Option<i32> [.min(0)] = json!(4317),
        /// Resource attributes that describe this proxy.
        pub resource_attributes as "resourceAttributes": BTreeMap<Arc<str>, Arc<str>>,
        /// The older name of `resourceAttributes`.
        pub resources: BTreeMap<Arc<str>, Arc<str>>,
    }
    rules rules::OPEN_TELEMETRY_LOG
}
