//! The routing tables and settings that the workers serve from. They are compiled from the `Model`, the resolved
//! configuration, whenever that changes, and never on the request path.

mod backend_options;
mod build;
mod clients;
mod clusters;
mod collectors;
mod failover;
mod fetchers;
mod filters;
mod l4;
mod nginx_series;
mod pod;
mod representatives;
pub(crate) mod rule;
mod rule_series;
mod rule_telemetry;
mod secret_names;

use std::sync::{Arc, OnceLock};

use hashbrown::HashMap;
use portcullis_filters::StateRegistry;
use portcullis_model::{BindAddress, Model, Origin, Port, SecretParameters};
use portcullis_routing::{ListenerTable, PortTable};

pub(crate) use backend_options::BackendOptions;
pub(crate) use build::Builder;
pub(crate) use clients::{ClientSettings, PortClients};
pub(crate) use clusters::Clusters;
pub(crate) use collectors::{ExportChannel, PortLogs, Sinks};
pub(crate) use fetchers::FetchTask;
pub(crate) use filters::{BoundChain, ListenerChains};
pub(crate) use l4::{L4Listener, L4Port};
pub(crate) use nginx_series::NginxPath;
pub(crate) use pod::{Frontend, PodChanges, PodTables};
pub(crate) use rule::CompiledRule;
pub(crate) use rule_telemetry::{RuleTelemetry, StatName};

use self::secret_names::SecretNames;
use crate::tls::TlsPort;

/// Everything that the workers serve.
#[derive(Default)]
pub(crate) struct Config {
    pub(crate) ports: HashMap<BindAddress, Arc<ServedPort>, foldhash::fast::RandomState>,
    /// The collectors that logs, traces and metrics are exported to.
    pub(crate) sinks: Sinks,
    /// The query parameters from which any rule reads credentials. They are hidden in logs.
    pub(crate) secret_parameters: Option<SecretParameters>,
    /// The state that all configurations share, such as token buckets.
    pub(crate) registry: Arc<StateRegistry>,
}

impl Config {
    /// A few listeners that between them have every access log of the model, in the model's order. A port may have thousands
    /// of listeners, mostly with the same logs, and this saves visiting them all.
    pub(crate) fn representatives<'c>(
        &'c self,
        model: &'c Model,
    ) -> impl Iterator<Item = &'c Arc<portcullis_model::Listener>> {
        let ports = model.ports.keys().filter_map(|address| self.ports.get(address));
        ports.flat_map(|port| &port.representatives.listeners)
    }
}

/// What is served at one address and port.
#[derive(Default)]
pub(crate) struct ServedPort {
    pub(crate) table: Arc<PortTable<CompiledRule>>,
    /// What to capture from requests for the listeners' access logs, if there are any.
    pub(crate) logs: Option<Arc<PortLogs>>,
    /// Filters that run before route matching.
    pub(crate) listener_filters: ListenerChains,
    pub(crate) tls: TlsPort,
    /// The listeners' client options.
    pub(crate) clients: PortClients,
    /// The L4 listeners.
    pub(crate) l4: L4Port,
    /// Whether the port serves HTTP/3, if it is a UDP port.
    pub(crate) quic: bool,
    /// Some listener serves plaintext HTTP.
    pub(crate) has_plaintext: bool,
    /// One listener for each distinct combination of protocol, access logs and client certificate on this port.
    representatives: Port,
    /// The query parameters from which the port's rules read credentials.
    secret_names: SecretNames,
    /// Computed on first use, as is `has_several_routes`.
    sole_gateway: OnceLock<Option<Origin>>,
    has_several_routes: OnceLock<bool>,
}

impl ServedPort {
    /// Whether the port's listeners together have more than one distinct route.
    pub(crate) fn has_several_routes(&self) -> bool {
        *self.has_several_routes.get_or_init(|| {
            // A listener may have thousands of routes, but its first two are enough to tell whether there are several.
            let mut origins = Vec::new();
            for table in self.table.listeners() {
                let listener = table.listener();
                let http_routes = listener.routes.iter().chain(listener.grpc_routes.iter());
                origins.extend(http_routes.map(|route| &route.origin).take(2));
                origins.extend(listener.protocol.l4_routes().iter().map(|route| &route.origin).take(2));
            }
            origins.iter().any(|origin| Some(origin) != origins.first())
        })
    }

    /// The Gateway of the port's listeners. `None` if they belong to several, or there is no listener.
    pub(crate) fn sole_gateway(&self) -> Option<&Origin> {
        self.sole_gateway.get_or_init(|| self.find_sole_gateway()).as_ref()
    }

    fn find_sole_gateway(&self) -> Option<Origin> {
        let mut gateways = self.table.listeners().into_iter().map(|table| &table.listener().id.gateway);
        let first = gateways.next()?;
        if gateways.all(|other| other == first) { Some(first.clone()) } else { None }
    }

    /// The listener with the highest precedence.
    pub(crate) fn first_listener(&self) -> Option<&Arc<portcullis_model::Listener>> {
        self.representatives.listeners.first()
    }
}

/// A listener's table with compiled rules.
pub(crate) type Listener = ListenerTable<CompiledRule>;
