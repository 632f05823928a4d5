//! Compares where the old and the new configuration (the two *sides*) send one sample request: the backends of its rule
//! or route, and the services that its filters and its listener call, such as an authorization server.
//!
//! To *state* something is to record it as a line of the `diff` output for one side.

use portcullis_model::{
    Cluster, ClusterKey, Endpoint, FailureReason, Filter, Origin, ProtectionCategory, Target, Trust,
    UpstreamName, UpstreamProtocol, UpstreamTls, WeightedBackend,
};

use super::{Both, Comparison, Side};
use crate::diff::renames::{Reference, ServiceChange, is_equivalent};
use crate::diff::treatment::Treatment;
use crate::trace::Object;

/// Where requests are sent: a backend of a rule, or a service that a filter calls.
#[derive(Clone, Copy)]
struct Upstream<'m> {
    reference: Reference<'m>,
    /// `None` if requests to the upstream fail.
    cluster: Option<&'m Cluster>,
    endpoints: &'m [Endpoint],
    /// The status and reason with which requests fail, if they do.
    failure: Option<(u16, FailureReason)>,
}

/// Whether an old and a new backend are to be compared with each other.
type PairTest<'t> = dyn Fn(Both<Reference<'_>>) -> bool + 't;

/// A backend with a weight.
struct Backend<'m> {
    upstream: Upstream<'m>,
    /// The percentage of requests that the backend gets, or `None` for a fallback.
    share: Option<f64>,
    /// For a fallback, its percentage among the fallbacks of its level. Otherwise zero.
    fallback_share: f64,
    /// For a fallback, its rank in the order in which fallbacks are used, counted from zero.
    fallback_level: u8,
    filters: Vec<&'m Filter>,
    /// The host and path that the backend gets, if they are not the request's.
    rewrite: Option<(&'m str, &'m str)>,
}

impl Comparison<'_, '_> {
    /// Compares the sample's backends, pair by pair.
    pub(super) fn backends(&mut self) {
        let backends = self.treatments.map(Backend::all_of);
        for pair in self.paired(&backends) {
            self.backend(pair);

            // An added or removed backend has no partner, but usually has the same settings as the rule's other
            // backends. So for the cluster's settings and the rewrite, the other side's first backend stands in as its
            // partner. Otherwise those shared settings would be reported as changes.
            let counterparts = pair.map_with_side(|side, backend| backend.or(backends.get(side).first()));
            let clusters = counterparts.map(|&backend| backend?.upstream.cluster);
            self.cluster("backend setting", "", clusters);
            let rewrites = counterparts.map(|&backend| backend?.rewrite);
            self.compare_described("rewrite", &rewrites, |_, (host, path)| format!("{host}{path}"));
        }
    }

    /// Pairs the old and the new backends: first those with the same name, then those with the same endpoints or pods
    /// (a renamed backend), and the rest in order.
    fn paired<'b, 'm>(&self, backends: &'b Both<Vec<Backend<'m>>>) -> Vec<Both<Option<&'b Backend<'m>>>> {
        let same_name: &PairTest<'_> = &|references| references.old == references.new;
        let same_destination: &PairTest<'_> = &|references| is_equivalent(references, self.configurations);
        let any_pair: &PairTest<'_> = &|_| true;

        let mut unpaired: Both<Vec<&Backend<'_>>> = backends.map(|backends| backends.iter().collect());
        let mut pairs = Vec::new();
        for is_pair in [same_name, same_destination, any_pair] {
            for old in std::mem::take(&mut unpaired.old) {
                let partner = unpaired.new.iter().position(|new| {
                    is_pair(Both { old: old.upstream.reference, new: new.upstream.reference })
                });
                match partner {
                    Some(index) => pairs.push(Both { old: Some(old), new: Some(unpaired.new.remove(index)) }),
                    None => unpaired.old.push(old),
                }
            }
        }

        pairs.extend(unpaired.old.into_iter().map(|old| Both { old: Some(old), new: None }));
        pairs.extend(unpaired.new.into_iter().map(|new| Both { old: None, new: Some(new) }));
        pairs
    }

    /// Compares the share, endpoints, protocol, TLS and filters of two paired backends.
    fn backend(&mut self, pair: Both<Option<&Backend<'_>>>) {
        let upstreams = pair.map(|&backend| Some(backend?.upstream));
        let has_same_role = pair.both().is_some_and(|backends| backends.old.has_same_role(backends.new));
        if !has_same_role || !self.is_same_upstream(upstreams) {
            for (side, backend) in pair.sides() {
                if let Some(backend) = backend {
                    self.state(side, "backend", backend.words());
                }
            }
        } else if let Some(upstreams) = upstreams.both() {
            self.endpoints("backend", upstreams);
        }
        self.protocol(upstreams);

        // A backend that was added or removed has no previous or new TLS settings to compare, so that does not count as
        // a change of the `BackendTls` protection.
        let category = if upstreams.both().is_some() { Some(ProtectionCategory::BackendTls) } else { None };
        self.compare_protection(category, |this| this.tls(upstreams));

        let filters = pair.map(|backend| backend.map_or_default(|backend| &backend.filters[..]));
        let suffix = upstreams.map(|upstream| match upstream {
            Some(upstream) => format!(", for {}", upstream.object()),
            None => String::new(),
        });
        self.filters(&filters, &suffix);
    }

    /// Compares the services that a filter or listener calls, in order. `role` describes them in the output, for
    /// example "a telemetry collector".
    pub(super) fn services(&mut self, aspect: &'static str, role: &str, keys: &Both<Vec<&ClusterKey>>) {
        for index in 0..keys.old.len().max(keys.new.len()) {
            let upstreams = keys.map_with_side(|side, keys| {
                keys.get(index).map(|key| Upstream::for_service(key, self.treatments.get(side)))
            });
            if !self.is_same_upstream(upstreams) {
                for (side, upstream) in upstreams.sides() {
                    if let Some(upstream) = upstream {
                        self.state(side, aspect, format!("{role}: {}", upstream.words()));
                    }
                }
            } else if let Some(upstreams) = upstreams.both() {
                self.endpoints(aspect, upstreams);
            }

            self.protocol(upstreams);
            self.tls(upstreams);
            self.cluster(aspect, role, upstreams.map(|&upstream| upstream?.cluster));
        }
    }

    /// Whether both sides have an upstream, and the two have the same name, endpoints or pods.
    fn is_same_upstream(&self, upstreams: Both<Option<Upstream<'_>>>) -> bool {
        let Some(upstreams) = upstreams.both() else { return false };
        is_equivalent(upstreams.map(|upstream| upstream.reference), self.configurations)
    }

    /// States a change to the upstream's Kubernetes Service that leaves the proxy's configuration the same, such as a new
    /// pod selector.
    fn state_service_change(&mut self, aspect: &'static str, upstream: Upstream<'_>) {
        let name = upstream.name();
        match upstream.reference.service_change(self.configurations) {
            Some(ServiceChange::Edited(destinations)) => {
                for (side, destination) in destinations.sides() {
                    self.state(side, aspect, format!("{name} leads to {destination}"));
                    self.changes.causes.get_mut(side).insert(upstream.reference.object.clone());
                }
            }
            Some(ServiceChange::Removed) => {
                self.state_hidden("may change", format!("{name}, since it is no longer in the files"));
            }
            None => {}
        }
    }

    /// Compares the endpoints of an upstream that both sides have.
    fn endpoints(&mut self, aspect: &'static str, upstreams: Both<Upstream<'_>>) {
        if upstreams.old.reference == upstreams.new.reference {
            self.state_service_change(aspect, upstreams.new);
        }
        if upstreams.old.endpoints == upstreams.new.endpoints {
            return;
        }

        // If the addresses differ, only they are shown. Otherwise the other fields of the endpoints are.
        let path = format!("{} endpoints", upstreams.new.name());
        let addresses: Both<Vec<_>> =
            upstreams.map(|upstream| upstream.endpoints.iter().map(|endpoint| &endpoint.address).collect());
        if addresses.old == addresses.new {
            self.fields(aspect, &path, &upstreams.map(|upstream| upstream.endpoints));
        } else {
            self.fields(aspect, &path, &addresses);
        }

        let Both { old, new } = self.configurations;
        self.changes.causes.new.extend(new.endpoints_edited_since(old, upstreams.new.reference.object));
    }

    /// States that HTTP/2 is used to the upstream, if only one side uses it. Other protocols follow from the kind of
    /// route, and need no statement.
    fn protocol(&mut self, upstreams: Both<Option<Upstream<'_>>>) {
        let with_http2 = upstreams.map(|upstream| upstream.filter(Upstream::uses_http2));
        if with_http2.both().is_some() {
            return;
        }
        for (side, upstream) in with_http2.sides() {
            if let Some(upstream) = upstream {
                self.state(side, "backend protocol", format!("HTTP/2 to {}", upstream.object()));
            }
        }
    }

    /// Compares the TLS settings towards an upstream. If they differ, the objects that define them are recorded as the
    /// causes of the change.
    fn tls(&mut self, upstreams: Both<Option<Upstream<'_>>>) {
        let settings = upstreams.map(|&upstream| upstream?.cluster?.tls.as_deref());
        let words = |side: Side, tls: &&UpstreamTls| {
            upstreams.get(side).map_or_default(|upstream| tls_words(&upstream, tls))
        };
        let differs = self.differs(|this| match settings.both() {
            Some(settings) => this.fields("backend TLS", "", &settings),
            None => this.compare_described("backend TLS", &settings, words),
        });
        if !differs {
            return;
        }

        for (side, tls) in settings.sides() {
            if let Some(tls) = tls {
                self.changes.causes.get_mut(side).insert(tls.origin.clone());
            }
        }
    }

    /// Compares the settings of two clusters. A side without a cluster counts as having the default settings.
    fn cluster(&mut self, aspect: &'static str, path: &str, clusters: Both<Option<&Cluster>>) {
        let Some(present) = clusters.old.or(clusters.new) else { return };
        let default = Cluster::new(present.key.clone(), None);
        self.fields(aspect, path, &clusters.map(|cluster| cluster.unwrap_or(&default)));
    }
}

fn tls_words(upstream: &Upstream<'_>, tls: &UpstreamTls) -> String {
    let name = match &tls.server_name {
        UpstreamName::Given(name) => format!(" as {}", name.as_str()),
        UpstreamName::OfEndpoints(_) | UpstreamName::OfRequest => String::new(),
    };
    let note = if tls.trust == Trust::Unchecked { ", not verified" } else { "" };
    format!("to {}{name}{note}", upstream.object())
}

impl<'m> Upstream<'m> {
    fn new(
        object: &'m Origin,
        port: Option<u16>,
        key: Option<&ClusterKey>,
        treatment: &Treatment<'m>,
    ) -> Upstream<'m> {
        let endpoints = key.and_then(|key| treatment.model.endpoints.get(&key.endpoints));
        Upstream {
            reference: Reference { object, port },
            cluster: key.and_then(|key| treatment.model.clusters.get(key)).map(AsRef::as_ref),
            endpoints: endpoints.map_or_default(|endpoint_set| &endpoint_set.endpoints[..]),
            failure: None,
        }
    }

    fn for_service(key: &'m ClusterKey, treatment: &Treatment<'m>) -> Upstream<'m> {
        let Reference { object, port } = Reference::from_key(&key.endpoints);
        Upstream::new(object, port, Some(key), treatment)
    }

    fn uses_http2(&self) -> bool {
        self.cluster.is_some_and(|cluster| cluster.key.protocol == UpstreamProtocol::Http2)
    }

    fn object(&self) -> Object {
        Object::from_origin(self.reference.object)
    }

    fn name(&self) -> String {
        self.reference.to_string()
    }

    fn words(&self) -> String {
        let addresses: Vec<String> =
            self.endpoints.iter().map(|endpoint| endpoint.address.to_string()).collect();
        match self.failure {
            Some((_, reason)) => format!("{}, which fails ({})", self.name(), reason.as_str()),
            None if addresses.is_empty() => self.name(),
            None => format!("{} at {}", self.name(), addresses.join(", ")),
        }
    }
}

impl<'m> Backend<'m> {
    /// The treatment's backends that have a weight.
    fn all_of(treatment: &Treatment<'m>) -> Vec<Backend<'m>> {
        let with_weight = treatment.backends().iter().enumerate().filter(|(_, backend)| backend.weight > 0);
        with_weight.map(|(index, backend)| Backend::new(index, backend, treatment)).collect()
    }

    /// `index` is the backend's position among all backends of the treatment.
    fn new(index: usize, backend: &'m WeightedBackend, treatment: &Treatment<'m>) -> Backend<'m> {
        let WeightedBackend { origin, port, weight, target, filters: _, is_fallback, fallback_level } =
            backend;
        let peers = treatment.backends().iter().filter(|other| other.priority() == backend.priority());
        let share = f64::from(*weight) * 100.0 / peers.map(|peer| f64::from(peer.weight)).sum::<f64>();
        let failure = match target {
            Target::Cluster(_) => None,
            Target::Fail(failure) => Some((failure.status, failure.reason)),
        };

        let filters = match (treatment.listener, treatment.rule) {
            (Some(listener), Some(rule)) => listener.filter_chain(rule, Some(backend)).backend,
            _ => Vec::new(),
        };
        Backend {
            upstream: Upstream { failure, ..Upstream::new(origin, *port, backend.cluster(), treatment) },
            share: if *is_fallback { None } else { Some(share) },
            fallback_share: if *is_fallback { share } else { 0.0 },
            fallback_level: *fallback_level,
            filters,
            rewrite: rewrite(index, treatment),
        }
    }

    /// Whether two backends get the same share of the requests, at the same fallback level, and fail alike.
    fn has_same_role(&self, other: &Backend<'_>) -> bool {
        (self.share, self.fallback_share) == (other.share, other.fallback_share)
            && self.fallback_level == other.fallback_level
            && self.upstream.failure == other.upstream.failure
    }

    fn words(&self) -> String {
        // Round to four decimal places.
        let rounded = |share: f64| (share * 1e4).round() / 1e4;
        let share = match self.share {
            Some(share) => format!("{}%", rounded(share)),
            None if self.fallback_share < 100.0 => format!("{}% of fallback", rounded(self.fallback_share)),
            None => "fallback".to_owned(),
        };
        match self.fallback_level {
            0 => format!("{share} {}", self.upstream.words()),
            // Levels count from zero, so level 1 is shown as "fallback 2".
            level => format!("{share} {} {}", u16::from(level) + 1, self.upstream.words()),
        }
    }
}

/// The host and path that the backend with this index gets. `None` if both are the request's own.
fn rewrite<'m>(index: usize, treatment: &Treatment<'m>) -> Option<(&'m str, &'m str)> {
    let (_, explanation) = treatment.request?;
    let view = explanation.backends.get(index)?;
    let keeps_host = view.host.split(':').next() == Some(&explanation.request.host);
    let keeps_path = view.path.split('?').next() == Some(&explanation.request.path);
    if keeps_host && keeps_path {
        return None;
    }
    Some((&view.host, &view.path))
}
