//! The input of a route table, kept so that the table can be rebuilt with some rules replaced after Envoy rejects it
//! (NACK). The `recovery` module does that to find the faulty rules and serve the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{
    Cluster, HostPattern, Listener, Locality, Model, Origin, Route, RuleId, UpstreamScope,
};

use super::table::Table;
use super::{RuleVersions, Scheme, UpstreamRecorder, VirtualHostCache};
use crate::backends::Backends;
use crate::values::encode;

/// The replacement of each rule that is replaced. A replacement without any version leaves the rule out.
pub(crate) type Replacements = BTreeMap<RuleId, RuleVersions>;

/// The rules whose matches are [`super::widened()`]: stripped of their regular expressions, which Envoy may have rejected.
/// Such matches take at least the same requests, and respond 500.
pub(crate) type WidenedRules = BTreeSet<RuleId>;

/// The input of one route table.
#[derive(Debug)]
pub(crate) struct TableSource {
    pub(crate) listeners: Vec<Arc<Listener>>,
    /// For a TLS table, the hostnames of all listeners that share its port.
    pub(crate) port_hostnames: Arc<[HostPattern]>,
    pub(crate) scheme: Scheme,
    pub(crate) upstream_scope: UpstreamScope,
    /// The clusters that the table uses.
    pub(crate) clusters: Vec<Arc<Cluster>>,
}

impl TableSource {
    /// The rules, each with its version on every listener that it is attached to.
    pub(crate) fn rules(&self) -> BTreeMap<&RuleId, RuleVersions> {
        let mut rules: BTreeMap<&RuleId, RuleVersions> = BTreeMap::new();
        for listener in &self.listeners {
            for rule in routes(listener).flat_map(|route| &route.rules) {
                rules.entry(&rule.id).or_default().push(&listener.id, rule);
            }
        }
        rules
    }

    /// Builds the table, reusing cached virtual hosts.
    pub(crate) fn table(
        &self,
        name: &Arc<str>,
        upstreams: &UpstreamRecorder<'_>,
        hosts: &mut VirtualHostCache,
    ) -> Resource {
        self.build_table(name, &self.listeners, &WidenedRules::new(), upstreams, hosts)
    }

    /// Builds the table with some rules replaced. A replacement may be the rule's version from an `earlier` table, and may then
    /// refer to clusters that only that table has saved.
    pub(crate) fn table_with(
        &self,
        name: &Arc<str>,
        replacements: &Replacements,
        widened: &WidenedRules,
        earlier: Option<&TableSource>,
        hosts: &mut VirtualHostCache,
    ) -> Resource {
        let listeners: Vec<_> =
            self.listeners.iter().map(|listener| with_replacements(listener, replacements)).collect();

        // Translation looks up clusters in a model, so this makes a model that has only the saved clusters. If both tables have
        // a cluster, this table's version comes last, and so replaces the earlier one.
        let sources = earlier.into_iter().chain([self]);
        let clusters = sources
            .flat_map(|source| &source.clusters)
            .map(|cluster| (cluster.key.clone(), Arc::clone(cluster)));
        let model = Model { clusters: Arc::new(clusters.collect()), ..Model::default() };

        let locality = Locality::default();
        // `tuning` holds the listener's options, such as telemetry settings.
        let statistics = self.listeners.first().map(|listener| listener.tuning.statistics);
        let backends = Backends::new(&model);
        let upstreams = UpstreamRecorder::new(&backends, &locality, statistics.unwrap_or_default());
        self.build_table(name, &listeners, widened, &upstreams, hosts)
    }

    fn build_table(
        &self,
        name: &Arc<str>,
        listeners: &[Arc<Listener>],
        widened: &WidenedRules,
        upstreams: &UpstreamRecorder<'_>,
        hosts: &mut VirtualHostCache,
    ) -> Resource {
        let table = Table {
            listeners,
            tls_hostnames: &self.port_hostnames,
            scheme: self.scheme,
            upstream_scope: &self.upstream_scope,
            widened,
        };
        let message = table.build(name, upstreams, hosts);

        let origins = listeners.iter().flat_map(|listener| origins(listener)).collect();
        encode(Arc::clone(name), &message, origins)
    }
}

fn routes(listener: &Listener) -> impl Iterator<Item = &Arc<Route>> {
    listener.routes.iter().chain(&listener.grpc_routes)
}

/// The objects on which a rejection of a listener's table is reported: its Gateway or ListenerSet, and its routes.
fn origins(listener: &Listener) -> impl Iterator<Item = Origin> {
    std::iter::once(listener.id.owner.clone()).chain(routes(listener).map(|route| route.origin.clone()))
}

/// A listener with some of its rules replaced. A listener or route without a replaced rule keeps its `Arc`, because the
/// cache of virtual hosts recognizes unchanged routes by pointer.
fn with_replacements(listener: &Arc<Listener>, replacements: &Replacements) -> Arc<Listener> {
    if !routes(listener).any(|route| has_replaced_rule(route, replacements)) {
        return Arc::clone(listener);
    }

    let replace = |route| route_with_replacements(route, listener, replacements);
    let routes = listener.routes.iter().map(replace).collect();
    let grpc_routes = listener.grpc_routes.iter().map(replace).collect();
    Arc::new(Listener { routes, grpc_routes, ..Listener::clone(listener) })
}

/// A route of `listener` with some of its rules replaced, or left out if they have no replacement on that listener.
fn route_with_replacements(
    route: &Arc<Route>,
    listener: &Listener,
    replacements: &Replacements,
) -> Arc<Route> {
    if !has_replaced_rule(route, replacements) {
        return Arc::clone(route);
    }

    let rules = route.rules.iter().filter_map(|rule| match replacements.get(&rule.id) {
        Some(versions) => versions.for_listener(&listener.id).cloned(),
        None => Some(Arc::clone(rule)),
    });
    Arc::new(Route { rules: rules.collect(), ..Route::clone(route) })
}

fn has_replaced_rule(route: &Route, replacements: &Replacements) -> bool {
    route.rules.iter().any(|rule| replacements.contains_key(&rule.id))
}
