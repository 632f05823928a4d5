//! Translates the access logs of listeners into Envoy's loggers.
//!
//! Envoy attaches loggers in three places: the connection manager logs requests, the router logs upstream attempts, and
//! the Envoy listener logs connections. Several Gateway listeners (`Listener` here) may share one Envoy listener and one
//! connection manager, so a logger may need a filter that limits it to the traffic of its own Gateway listeners.

mod proto;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use envoy_types::pb::envoy::config::accesslog::v3::access_log::ConfigType;
use envoy_types::pb::envoy::config::accesslog::v3::access_log_filter::FilterSpecifier;
use envoy_types::pb::envoy::config::accesslog::v3::{
    AccessLog as EnvoyLog, AccessLogFilter, AndFilter, ExtensionFilter, OrFilter, ResponseFlagFilter,
    extension_filter,
};
use envoy_types::pb::envoy::extensions::access_loggers::filters::cel::v3::ExpressionFilter;
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::{AccessLog, Listener, ListenerProtocol, LogSubject, Port};

use crate::names;
use crate::routes::UpstreamRecorder;
use crate::values::any;

/// Where in Envoy a log is attached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogPoint {
    /// In the connection manager, or the TCP or UDP proxy.
    Requests,
    /// In the router, once per upstream attempt.
    Attempts,
}

/// The kind of entries that an access log service receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EntryKind {
    /// Requests or upstream attempts.
    Requests,
    /// Connections and flows.
    Connections,
}

impl EntryKind {
    fn new(listener: &Listener) -> EntryKind {
        use ListenerProtocol::{Http, Http3, Https};
        match &listener.protocol {
            Http | Https(_) | Http3(_) => EntryKind::Requests,
            _ => EntryKind::Connections,
        }
    }
}

impl LogPoint {
    /// Whether `log` belongs at this point.
    fn includes(self, log: &AccessLog) -> bool {
        match self {
            LogPoint::Requests => log.subject.covers_requests(),
            LogPoint::Attempts => log.subject == LogSubject::Attempts,
        }
    }
}

/// The logs of listeners that share a connection manager or proxy. A log that only some of the listeners have is
/// limited to their virtual hosts and to requests that match no virtual host.
pub(crate) fn for_listeners(
    listeners: &[&Arc<Listener>],
    point: LogPoint,
    upstreams: &UpstreamRecorder<'_>,
) -> Vec<EnvoyLog> {
    let distinct_logs: BTreeSet<&AccessLog> = listeners
        .iter()
        .flat_map(|listener| &*listener.access_logs)
        .filter(|log| point.includes(log))
        .collect();

    let mut envoy_logs = Vec::new();
    for log in distinct_logs {
        let listeners_with_log: Vec<_> =
            listeners.iter().filter(|listener| listener.access_logs.contains(log)).collect();
        let Some(first_listener) = listeners_with_log.first() else { continue };

        let is_shared_by_all = listeners_with_log.len() == listeners.len();
        let filter = if is_shared_by_all {
            None
        } else {
            Some(expression(&virtual_host_condition(&listeners_with_log)))
        };
        let context =
            LoggerContext { entry_kind: EntryKind::new(first_listener), listener: first_listener, upstreams };
        envoy_logs.extend(loggers(log, filter, &context));
    }
    envoy_logs
}

/// The loggers of a port's Envoy listener, which log connections. For a log of [`LogSubject::Everything`], they write
/// only the connections that match no filter chain. The loggers of `for_listeners` cover the other connections.
pub(crate) fn for_connections(port: &Port, upstreams: &UpstreamRecorder<'_>) -> Vec<EnvoyLog> {
    // Each distinct log, with the first listener that has it.
    let mut logs: BTreeMap<&AccessLog, &Arc<Listener>> = BTreeMap::new();
    for listener in &port.listeners {
        for log in &*listener.access_logs {
            logs.entry(log).or_insert(listener);
        }
    }

    let mut envoy_logs = Vec::new();
    for (log, listener) in logs {
        let filter = match log.subject {
            LogSubject::Connections => None,
            LogSubject::Everything => Some(no_filter_chain()),
            LogSubject::Requests | LogSubject::Attempts => continue,
        };
        let context = LoggerContext { entry_kind: EntryKind::Connections, listener, upstreams };
        envoy_logs.extend(loggers(log, filter, &context));
    }
    envoy_logs
}

/// The context for configuring access log services.
struct LoggerContext<'m> {
    entry_kind: EntryKind,
    /// A listener that has the log.
    listener: &'m Listener,
    /// Records the clusters of the services, so that they are sent to Envoy too.
    upstreams: &'m UpstreamRecorder<'m>,
}

/// One Envoy logger for each file and each service of `log`. Each writes the entries that pass `filter` and the log's
/// own conditions.
fn loggers(log: &AccessLog, filter: Option<FilterSpecifier>, context: &LoggerContext<'_>) -> Vec<EnvoyLog> {
    let filter = with_conditions(filter, &log.conditions);
    let logger = |name: &str, config: Any| EnvoyLog {
        name: name.to_owned(),
        filter: filter.clone().map(|specifier| AccessLogFilter { filter_specifier: Some(specifier) }),
        config_type: Some(ConfigType::TypedConfig(config)),
    };

    let mut loggers = Vec::new();
    for path in &log.files {
        loggers.push(logger("envoy.access_loggers.file", any(&proto::file(path, &log.format))));
    }
    for service in &log.services {
        if let Some((name, config)) =
            service::logger(service, context.entry_kind, context.listener, context.upstreams)
        {
            loggers.push(logger(name, config));
        }
    }
    loggers
}

/// A filter that requires `filter` to pass, and any one of the CEL `conditions` to hold. `None` if there is neither.
fn with_conditions(filter: Option<FilterSpecifier>, conditions: &[Arc<str>]) -> Option<FilterSpecifier> {
    let conditions: Vec<_> = conditions.iter().map(|condition| expression(condition)).collect();
    let any_condition = match &*conditions {
        [] => return filter,
        [only] => only.clone(),
        _ => FilterSpecifier::OrFilter(OrFilter { filters: filters(conditions) }),
    };

    let Some(filter) = filter else { return Some(any_condition) };
    Some(FilterSpecifier::AndFilter(AndFilter { filters: filters(vec![filter, any_condition]) }))
}

/// Wraps each specifier in the message that `AndFilter` and `OrFilter` take.
fn filters(specifiers: Vec<FilterSpecifier>) -> Vec<AccessLogFilter> {
    let filter = |specifier| AccessLogFilter { filter_specifier: Some(specifier) };
    specifiers.into_iter().map(filter).collect()
}

/// A filter for a CEL expression.
pub(crate) fn expression(expression: &str) -> FilterSpecifier {
    let config = ExpressionFilter { expression: expression.to_owned(), ..ExpressionFilter::default() };
    FilterSpecifier::ExtensionFilter(ExtensionFilter {
        name: "cel".to_owned(), // Envoy finds the extension by its type
        config_type: Some(extension_filter::ConfigType::TypedConfig(any(&config))),
    })
}

/// A CEL expression for requests to the virtual hosts of these listeners, or to no virtual host.
fn virtual_host_condition(listeners: &[&&Arc<Listener>]) -> String {
    let alternatives = listeners.iter().map(|listener| {
        let prefix = names::host_prefix(&listener.id);
        format!(" || xds.virtual_host_name.startsWith('{prefix}')")
    });
    format!("!has(xds.virtual_host_name) || xds.virtual_host_name == ''{}", alternatives.collect::<String>())
}

/// A filter for connections that match no filter chain.
fn no_filter_chain() -> FilterSpecifier {
    // `NR` is Envoy's response flag for "no route found".
    FilterSpecifier::ResponseFlagFilter(ResponseFlagFilter { flags: vec!["NR".to_owned()] })
}
