//! A model compiled to what serves it: built off the request path when the configuration changes.

mod build;
mod clusters;
mod collectors;
mod filters;
mod l4;
pub(crate) mod rule;
mod samples;

use std::sync::Arc;

use hashbrown::HashMap;
use portcullis_model::{BindAddress, Model, Port};
use portcullis_routing::{ListenerTable, PortTable};

pub(crate) use build::Builder;
pub(crate) use clusters::Clusters;
pub(crate) use collectors::{ExportChannel, PortLogs, Sinks};
pub(crate) use filters::{BoundChain, ListenerChains};
pub(crate) use l4::{L4Listener, L4Port};
pub(crate) use rule::CompiledRule;

use crate::tls::TlsPort;

/// Everything that the workers serve.
#[derive(Default)]
pub(crate) struct Config {
    pub(crate) ports: HashMap<BindAddress, Arc<ServedPort>, foldhash::fast::RandomState>,
    pub(crate) sinks: Sinks,
}

impl Config {
    /// Listeners that have all logs of a model among them, in its order.
    pub(crate) fn samples<'c>(
        &'c self,
        model: &'c Model,
    ) -> impl Iterator<Item = &'c Arc<portcullis_model::Listener>> {
        model
            .ports
            .keys()
            .filter_map(|address| self.ports.get(address))
            .flat_map(|port| &port.samples.listeners)
    }
}

/// What is served at one address and port.
#[derive(Default)]
pub(crate) struct ServedPort {
    pub(crate) table: Arc<PortTable<CompiledRule>>,
    /// What is to be seen of requests for the listeners' logs, if there are any.
    pub(crate) logs: Option<Arc<PortLogs>>,
    /// Filters that run before route matching.
    pub(crate) listener_filters: ListenerChains,
    pub(crate) tls: TlsPort,
    /// What is below HTTP.
    pub(crate) l4: L4Port,
    /// Where it is a port of UDP, HTTP/3 is spoken.
    pub(crate) quic: bool,
    /// Some listener speaks HTTP in clear.
    pub(crate) clear: bool,
    /// One listener of each sort.
    samples: Port,
}

/// A listener's table with compiled rules.
pub(crate) type Listener = ListenerTable<CompiledRule>;
