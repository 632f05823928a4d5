//! Builds a [`Config`] from a model, sharing unchanged parts with the previous one.

use std::sync::{Arc, OnceLock};

use hashbrown::HashMap;
use portcullis_filters::StateRegistry;
use portcullis_model::{BindAddress, L4Route, Listener, Locality, Model, Port, Route, Rule};
use portcullis_routing::{PortTable, Scheme};

use super::backend_options::BackendOptions;
use super::clusters::Clusters;
use super::representatives::representatives;
use super::rule::{RoundRobinOptions, WeightedBackends};
use super::secret_names::SecretNames;
use super::{CompiledRule, Config, ExportChannel, PortLogs, ServedPort, Sinks};
use crate::limits::Limits;
use crate::options::ProxyOptions;
use crate::tls::TicketKeys;
use crate::upstream::{Cluster, EndpointSets, GatewayTls, UpstreamServices};

/// The tables that one build has compiled, keyed by the pointer to their `Port`. Several bind addresses can serve the same
/// `Port`, and then share one table.
type Tables = HashMap<*const Port, Arc<PortTable<CompiledRule>>, foldhash::fast::RandomState>;

/// The state that is kept between configurations.
pub(crate) struct Builder {
    port_offset: u16,
    round_robin: RoundRobinOptions,
    /// The counters of rules with a `routeStatName`.
    statistics: Arc<StateRegistry>,
    /// The defaults of client options.
    client_limits: Limits,
    ticket_keys: TicketKeys,
    model: Arc<Model>,
    config: Arc<Config>,
    clusters: Clusters,
}

impl Builder {
    pub(crate) fn new(
        options: &ProxyOptions,
        endpoints: &Arc<EndpointSets>,
        services: &Arc<UpstreamServices>,
        statistics: &Arc<StateRegistry>,
    ) -> Builder {
        Builder {
            port_offset: options.port_offset,
            round_robin: RoundRobinOptions { workers: options.workers, start: 0 },
            statistics: Arc::clone(statistics),
            client_limits: options.limits.clone(),
            ticket_keys: TicketKeys::default(),
            model: Arc::default(),
            config: Arc::default(),
            clusters: Clusters::new(endpoints, services, options.locality.clone()),
        }
    }

    /// Makes listeners issue their TLS session tickets with these keys.
    pub(crate) fn with_ticket_keys(mut self, keys: &TicketKeys) -> Builder {
        self.ticket_keys = keys.clone();
        self
    }

    /// Makes each weighted round robin start at this position of its cycle, instead of at 0.
    pub(crate) fn starting_at(mut self, start: u32) -> Builder {
        self.round_robin.start = start;
        self
    }

    /// Builds the next configuration. Changes of endpoints are applied at once, before the result is published. So a new
    /// backend has its endpoints before any rule routes to it.
    pub(crate) fn build(&mut self, model: Arc<Model>) -> Arc<Config> {
        self.clusters.update(&model);

        let mut config = Config { registry: Arc::clone(&self.config.registry), ..Config::default() };
        let mut tables = Tables::default();
        for (address, port) in &model.ports {
            let compiled_port = match (self.model.ports.get(address), self.config.ports.get(address)) {
                (Some(old_port), Some(old_compiled)) if Arc::ptr_eq(port, old_port) => {
                    Arc::clone(old_compiled)
                }
                (Some(old_port), Some(old_compiled)) => {
                    self.compile_port(port, address, old_port, old_compiled, &mut tables)
                }
                // A new port is compiled as a change from an empty one.
                _ => self.compile_port(port, address, &Port::default(), &ServedPort::default(), &mut tables),
            };
            config.ports.insert(*address, compiled_port);
        }
        config.sinks =
            Sinks::new(config.representatives(&model), &|target| ExportChannel::open(target, &self.clusters));
        config.secret_parameters = SecretNames::union(config.ports.values().map(|port| &port.secret_names));

        self.model = model;
        self.config = Arc::new(config);
        Arc::clone(&self.config)
    }

    /// Sets the proxy's locality for endpoint selection.
    pub(crate) fn set_locality(&mut self, locality: Locality) {
        self.clusters.set_locality(locality);
    }

    /// The clusters whose endpoints have changed since the last call.
    pub(crate) fn take_updated(&mut self) -> Arc<[Arc<Cluster>]> {
        self.clusters.take_updated()
    }

    /// Compiles a port. `old_port` is the port in the last model, and `old_compiled` is what was compiled from it.
    fn compile_port(
        &self,
        port: &Arc<Port>,
        address: &BindAddress,
        old_port: &Port,
        old_compiled: &ServedPort,
        tables: &mut Tables,
    ) -> Arc<ServedPort> {
        let registry = &self.config.registry;
        let compile = |listener: &Listener, _: &Arc<Route>, rule: &Arc<Rule>| {
            CompiledRule::compile(
                listener,
                rule,
                (&self.clusters, registry, &self.statistics),
                self.port_offset,
                self.round_robin,
            )
        };
        let table = tables
            .entry(Arc::as_ptr(port))
            .or_insert_with(|| Arc::new(old_compiled.table.update(port, compile)));

        let changes = port.since(old_port);

        // A few listeners that stand for all of the port's, so that the steps below need not visit thousands.
        let representatives = representatives(port, &old_compiled.representatives, &changes);
        let has_plaintext = representatives
            .listeners
            .iter()
            .any(|listener| Scheme::of(&listener.protocol) == Some(Scheme::Http));

        Arc::new(ServedPort {
            table: Arc::clone(table),
            logs: PortLogs::new(&representatives, &|target| ExportChannel::open(target, &self.clusters)),
            listener_filters: old_compiled.listener_filters.update(&changes, &self.clusters, registry),
            tls: old_compiled.tls.update(&changes, address, self.port_offset, &self.ticket_keys),
            clients: old_compiled.clients.update(port, &changes, has_plaintext, &self.client_limits),
            l4: old_compiled.l4.update(&changes, |listener, route| self.compile_l4_backends(listener, route)),
            quic: representatives.serves_http3(),
            has_plaintext,
            has_several_routes: OnceLock::new(),
            sole_gateway: OnceLock::new(),
            representatives,
            secret_names: old_compiled.secret_names.update(&changes),
        })
    }

    fn compile_l4_backends(&self, listener: &Listener, route: &L4Route) -> WeightedBackends {
        let gateway_tls = GatewayTls::for_listener(listener);
        WeightedBackends::compile(
            &route.backends,
            BackendOptions::default(),
            &self.clusters,
            &gateway_tls,
            self.round_robin,
        )
    }

    /// Forgets clusters that no rule uses any more. Call it once the previous configuration is out of use.
    pub(crate) fn remove_unused(&mut self) {
        self.clusters.remove_unused();
    }
}
