//! Access logs, where Envoy writes them: requests at the connection manager, attempts at the router, connections at the
//! listener.

mod service;
mod shape;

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
use crate::routes::Upstreams;
use crate::values::any;

/// What of a log is written where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Site {
    /// At what ends a request, or a connection below HTTP.
    Requests,
    /// At what tries endpoints.
    Attempts,
}

/// What services are told of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Telling {
    /// Requests, or attempts to pass them on.
    Requests,
    /// Connections and flows.
    Connections,
}

impl Telling {
    fn of(listener: &Listener) -> Telling {
        use ListenerProtocol::{Http, Http3, Https};
        match &listener.protocol {
            Http | Https(_) | Http3(_) => Telling::Requests,
            _ => Telling::Connections,
        }
    }
}

impl Site {
    fn has(self, log: &AccessLog) -> bool {
        match self {
            Site::Requests => log.subject.covers_requests(),
            Site::Attempts => log.subject == LogSubject::Attempts,
        }
    }
}

/// The logs of listeners that share a connection manager or proxy. One that only some of them have is for their virtual
/// hosts, and for requests that no virtual host takes.
pub(crate) fn of(listeners: &[&Arc<Listener>], site: Site, upstreams: &Upstreams<'_>) -> Vec<EnvoyLog> {
    let logs = listeners.iter().flat_map(|listener| &*listener.access_logs).filter(|log| site.has(log));
    let distinct: BTreeSet<&AccessLog> = logs.collect();
    let written = |log: &AccessLog| {
        let owners = listeners.iter().filter(|listener| listener.access_logs.contains(log));
        let owners: Vec<_> = owners.collect();
        let filter = (owners.len() < listeners.len()).then(|| expression(&of_hosts(&owners)));
        let Some(owner) = owners.first() else { return Vec::new() };
        written(log, filter, &Teller { telling: Telling::of(owner), listener: owner, upstreams })
    };
    distinct.into_iter().flat_map(written).collect()
}

/// The logs of a port's connections: in those of everything only what no listener takes, since the rest is written as
/// requests.
pub(crate) fn of_connections(port: &Port, upstreams: &Upstreams<'_>) -> Vec<EnvoyLog> {
    let mut logs: BTreeMap<&AccessLog, &Arc<Listener>> = BTreeMap::new();
    for listener in &port.listeners {
        for log in &*listener.access_logs {
            logs.entry(log).or_insert(listener);
        }
    }
    let written = |(log, listener): (&AccessLog, &Arc<Listener>)| {
        let teller = Teller { telling: Telling::Connections, listener, upstreams };
        match log.subject {
            LogSubject::Connections => written(log, None, &teller),
            LogSubject::Everything => written(log, Some(nobodys()), &teller),
            LogSubject::Requests | LogSubject::Attempts => Vec::new(),
        }
    };
    logs.into_iter().flat_map(written).collect()
}

/// How services are told.
struct Teller<'m> {
    telling: Telling,
    /// One that has the log.
    listener: &'m Listener,
    upstreams: &'m Upstreams<'m>,
}

fn written(log: &AccessLog, filter: Option<FilterSpecifier>, teller: &Teller<'_>) -> Vec<EnvoyLog> {
    let filter = with_conditions(filter, &log.conditions);
    let named = |(name, config): (&str, Any)| EnvoyLog {
        name: name.to_owned(),
        filter: filter.clone().map(|specifier| AccessLogFilter { filter_specifier: Some(specifier) }),
        config_type: Some(ConfigType::TypedConfig(config)),
    };
    let file = |path: &Arc<str>| ("envoy.access_loggers.file", any(&shape::file(path, &log.format)));
    let Teller { telling, listener, upstreams } = teller;
    let services = log.services.iter();
    let services = services.filter_map(|service| service::teller(service, *telling, listener, upstreams));
    log.files.iter().map(file).chain(services).map(named).collect()
}

/// What holds where a filter does, and one of the conditions, if there are any.
fn with_conditions(filter: Option<FilterSpecifier>, conditions: &[Arc<str>]) -> Option<FilterSpecifier> {
    let conditions: Vec<_> = conditions.iter().map(|condition| expression(condition)).collect();
    let any_condition = match &*conditions {
        [] => None,
        [one] => Some(one.clone()),
        _ => Some(FilterSpecifier::OrFilter(OrFilter { filters: filters(conditions) })),
    };
    match (filter, any_condition) {
        (Some(filter), Some(condition)) => {
            Some(FilterSpecifier::AndFilter(AndFilter { filters: filters(vec![filter, condition]) }))
        }
        (filter, condition) => filter.or(condition),
    }
}

fn filters(specifiers: Vec<FilterSpecifier>) -> Vec<AccessLogFilter> {
    let filter = |specifier| AccessLogFilter { filter_specifier: Some(specifier) };
    specifiers.into_iter().map(filter).collect()
}

/// What holds where a CEL expression does.
pub(crate) fn expression(expression: &str) -> FilterSpecifier {
    let config = ExpressionFilter { expression: expression.to_owned(), ..ExpressionFilter::default() };
    FilterSpecifier::ExtensionFilter(ExtensionFilter {
        name: "envoy.access_loggers.extension_filters.cel".to_owned(),
        config_type: Some(extension_filter::ConfigType::TypedConfig(any(&config))),
    })
}

/// Requests for the virtual hosts of these listeners, or for none.
fn of_hosts(owners: &[&&Arc<Listener>]) -> String {
    let own = owners.iter().map(|listener| {
        let prefix = names::host_prefix(&listener.id);
        format!(" || xds.virtual_host_name.startsWith('{prefix}')")
    });
    format!("!has(xds.virtual_host_name) || xds.virtual_host_name == ''{}", own.collect::<String>())
}

/// Connections that no filter chain takes.
fn nobodys() -> FilterSpecifier {
    FilterSpecifier::ResponseFlagFilter(ResponseFlagFilter { flags: vec!["NR".to_owned()] })
}
