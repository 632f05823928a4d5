//! The backends of a rule or route, and the services that filters and listeners call.

use portcullis_model::{
    Cluster, ClusterKey, Endpoint, FailureReason, Filter, Origin, ProtectionCategory, Target, Trust,
    UpstreamName, UpstreamProtocol, UpstreamTls, WeightedBackend,
};

use super::{Both, Comparison, Side};
use crate::diff::renames::{Reference, ServiceChange, is_equivalent};
use crate::diff::treatment::Treatment;
use crate::trace::Object;

/// Where requests are sent.
#[derive(Clone, Copy)]
struct Upstream<'m> {
    reference: Reference<'m>,
    /// `None` if its requests fail.
    cluster: Option<&'m Cluster>,
    endpoints: &'m [Endpoint],
    failure: Option<(u16, FailureReason)>,
}

/// Whether an old and a new backend are to be compared with each other.
type PairTest<'t> = dyn Fn(Both<Reference<'_>>) -> bool + 't;

/// A backend with a weight.
struct Backend<'m> {
    upstream: Upstream<'m>,
    /// A percentage, or `None` for a fallback.
    share: Option<f64>,
    /// It divides the requests among several fallbacks.
    fallback_share: f64,
    fallback_level: u8,
    filters: Vec<&'m Filter>,
    /// The host and path that it gets, if they are not the request's.
    rewrite: Option<(&'m str, &'m str)>,
}

impl Comparison<'_, '_> {
    pub(super) fn backends(&mut self) {
        let backends = self.treatments.map(Backend::all_of);
        for pair in self.paired(&backends) {
            self.backend(pair);
            // A further backend usually shares the settings of the others, which are then no news.
            let or_first = pair.map_with_side(|side, backend| backend.or(backends.get(side).first()));
            self.cluster("backend setting", "", or_first.map(|it| it.and_then(|it| it.upstream.cluster)));
            self.worded("rewrite", &or_first.map(|it| it.and_then(|it| it.rewrite)), |_, (host, path)| {
                format!("{host}{path}")
            });
        }
    }

    /// First by name, then by what the names stand for, and the rest in order.
    fn paired<'b, 'm>(&self, backends: &'b Both<Vec<Backend<'m>>>) -> Vec<Both<Option<&'b Backend<'m>>>> {
        let mut unpaired: Both<Vec<&Backend<'_>>> = backends.map(|backends| backends.iter().collect());
        let tests: [&PairTest<'_>; 3] =
            [&|it| it.old == it.new, &|it| is_equivalent(it, self.configurations), &|_| true];
        let mut pairs = Vec::new();
        for is_pair in tests {
            for old in std::mem::take(&mut unpaired.old) {
                let is_partner = |new: &&Backend<'_>| {
                    is_pair(Both { old: old.upstream.reference, new: new.upstream.reference })
                };
                match unpaired.new.iter().position(is_partner) {
                    Some(index) => pairs.push(Both { old: Some(old), new: Some(unpaired.new.remove(index)) }),
                    None => unpaired.old.push(old),
                }
            }
        }
        pairs.extend(unpaired.old.into_iter().map(|old| Both { old: Some(old), new: None }));
        pairs.extend(unpaired.new.into_iter().map(|new| Both { old: None, new: Some(new) }));
        pairs
    }

    fn backend(&mut self, pair: Both<Option<&Backend<'_>>>) {
        let upstreams = pair.map(|backend| backend.map(|it| it.upstream));
        let shares = pair.map(|backend| {
            backend.map(|it| (it.share, it.fallback_share, it.fallback_level, it.upstream.failure))
        });
        if shares.old != shares.new || !self.is_same_upstream(upstreams) {
            for (side, backend) in pair.sides() {
                backend.iter().for_each(|backend| self.state(side, "backend", backend.words()));
            }
        } else if let Some(upstreams) = upstreams.both() {
            self.endpoints("backend", upstreams);
        }
        self.protocol(upstreams);
        let category = upstreams.both().map(|_| ProtectionCategory::BackendTls);
        self.compare_protection(category, |this| this.tls(upstreams));
        let filters = pair.map(|backend| backend.map(|it| &it.filters[..]).unwrap_or_default());
        let suffix = upstreams.map(|it| it.map(|it| format!(", for {}", it.object())).unwrap_or_default());
        self.filters(&filters, &suffix);
    }

    /// Compares the services with these keys, in order. `role` says what they are.
    pub(super) fn services(&mut self, aspect: &'static str, role: &str, keys: &Both<Vec<&ClusterKey>>) {
        for index in 0..keys.old.len().max(keys.new.len()) {
            let upstreams = keys.map_with_side(|side, keys| {
                keys.get(index).map(|key| Upstream::of_service(key, self.treatments.get(side)))
            });
            if !self.is_same_upstream(upstreams) {
                for (side, upstream) in upstreams.sides() {
                    upstream
                        .iter()
                        .for_each(|it| self.state(side, aspect, format!("{role}: {}", it.words())));
                }
            } else if let Some(upstreams) = upstreams.both() {
                self.endpoints(aspect, upstreams);
            }
            self.protocol(upstreams);
            self.tls(upstreams);
            self.cluster(aspect, role, upstreams.map(|it| it.and_then(|it| it.cluster)));
        }
    }

    fn is_same_upstream(&self, upstreams: Both<Option<Upstream<'_>>>) -> bool {
        upstreams.both().is_some_and(|both| is_equivalent(both.map(|it| it.reference), self.configurations))
    }

    fn service(&mut self, aspect: &'static str, upstream: Upstream<'_>) {
        let name = upstream.name();
        match upstream.reference.service_change(self.configurations) {
            Some(ServiceChange::Edited(destinations)) => {
                for (side, destination) in destinations.sides() {
                    self.state(side, aspect, format!("{name} leads to {destination}"));
                    self.changes.authors.get_mut(side).insert(upstream.reference.object.clone());
                }
            }
            Some(ServiceChange::Removed) => {
                self.state_hidden("may change", format!("{name}, since it is no longer in the files"));
            }
            None => {}
        }
    }

    fn endpoints(&mut self, aspect: &'static str, upstreams: Both<Upstream<'_>>) {
        if upstreams.old.reference == upstreams.new.reference {
            self.service(aspect, upstreams.new);
        }
        if upstreams.old.endpoints == upstreams.new.endpoints {
            return;
        }
        let path = format!("{} endpoints", upstreams.new.name());
        let addresses: Both<Vec<_>> = upstreams.map(|it| it.endpoints.iter().map(|it| &it.address).collect());
        if addresses.old == addresses.new {
            self.fields(aspect, &path, &upstreams.map(|it| it.endpoints));
        } else {
            self.fields(aspect, &path, &addresses);
        }
        let Both { old, new } = self.configurations;
        self.changes.authors.new.extend(new.endpoints_edited_since(old, upstreams.new.reference.object));
    }

    fn protocol(&mut self, upstreams: Both<Option<Upstream<'_>>>) {
        // The others follow from the kind of route.
        let is_http2 =
            |it: &Upstream<'_>| it.cluster.is_some_and(|it| it.key.protocol == UpstreamProtocol::Http2);
        let with_http2 = upstreams.map(|upstream| upstream.filter(is_http2));
        if with_http2.both().is_none() {
            for (side, upstream) in with_http2.sides() {
                upstream.iter().for_each(|it| {
                    self.state(side, "backend protocol", format!("HTTP/2 to {}", it.object()));
                });
            }
        }
    }

    fn tls(&mut self, upstreams: Both<Option<Upstream<'_>>>) {
        let settings = upstreams.map(|upstream| upstream.and_then(|it| it.cluster?.tls.as_deref()));
        let words = |side: Side, tls: &&UpstreamTls| {
            upstreams.get(side).map(|upstream| tls_words(&upstream, tls)).unwrap_or_default()
        };
        let differs = self.differs(|this| match settings.both() {
            Some(settings) => this.fields("backend TLS", "", &settings),
            None => this.worded("backend TLS", &settings, words),
        });
        for (side, tls) in settings.sides().into_iter().filter(|_| differs) {
            self.changes.authors.get_mut(side).extend(tls.map(|tls| tls.origin.clone()));
        }
    }

    /// A side without a cluster has the default settings.
    fn cluster(&mut self, aspect: &'static str, path: &str, clusters: Both<Option<&Cluster>>) {
        let Some(any) = clusters.old.or(clusters.new) else { return };
        let default = Cluster::new(any.key.clone(), None);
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
            endpoints: endpoints.map(|it| &it.endpoints[..]).unwrap_or_default(),
            failure: None,
        }
    }

    fn of_service(key: &'m ClusterKey, treatment: &Treatment<'m>) -> Upstream<'m> {
        let Reference { object, port } = Reference::from_key(&key.endpoints);
        Upstream::new(object, port, Some(key), treatment)
    }

    fn object(&self) -> Object {
        Object::of(self.reference.object)
    }

    fn name(&self) -> String {
        self.reference.to_string()
    }

    fn words(&self) -> String {
        let addresses: Vec<String> = self.endpoints.iter().map(|it| it.address.to_string()).collect();
        match self.failure {
            Some((_, reason)) => format!("{}, which fails ({})", self.name(), reason.as_str()),
            None if addresses.is_empty() => self.name(),
            None => format!("{} at {}", self.name(), addresses.join(", ")),
        }
    }
}

impl<'m> Backend<'m> {
    fn all_of(treatment: &Treatment<'m>) -> Vec<Backend<'m>> {
        let with_weight = treatment.backends().iter().enumerate().filter(|(_, backend)| backend.weight > 0);
        with_weight.map(|(index, backend)| Backend::new(index, backend, treatment)).collect()
    }

    fn new(index: usize, backend: &'m WeightedBackend, treatment: &Treatment<'m>) -> Backend<'m> {
        let WeightedBackend { origin, port, weight, target, filters: _, is_fallback, fallback_level } =
            backend;
        let peers = treatment.backends().iter().filter(|other| other.priority() == backend.priority());
        let share = f64::from(*weight) * 100.0 / peers.map(|peer| f64::from(peer.weight)).sum::<f64>();
        let failure = match target {
            Target::Cluster(_) => None,
            Target::Fail(failure) => Some((failure.status, failure.reason)),
        };
        let served_by = treatment.listener.zip(treatment.rule);
        let chain = served_by.map(|(listener, rule)| listener.filter_chain(rule, Some(backend)));
        Backend {
            upstream: Upstream { failure, ..Upstream::new(origin, *port, backend.cluster(), treatment) },
            share: (!is_fallback).then_some(share),
            fallback_share: if *is_fallback { share } else { 0.0 },
            fallback_level: *fallback_level,
            filters: chain.map(|chain| chain.backend).unwrap_or_default(),
            rewrite: rewrite(index, treatment),
        }
    }

    fn words(&self) -> String {
        let rounded = |share: f64| (share * 1e4).round() / 1e4;
        let share = match self.share {
            Some(share) => format!("{}%", rounded(share)),
            None if self.fallback_share < 100.0 => format!("{}% of fallback", rounded(self.fallback_share)),
            None => "fallback".to_owned(),
        };
        match self.fallback_level {
            0 => format!("{share} {}", self.upstream.words()),
            level => format!("{share} {} {}", u16::from(level) + 1, self.upstream.words()),
        }
    }
}

fn rewrite<'m>(index: usize, treatment: &Treatment<'m>) -> Option<(&'m str, &'m str)> {
    let (_, explanation) = treatment.request?;
    let view = explanation.backends.get(index)?;
    let keeps_host = view.host.split(':').next() == Some(&explanation.request.host);
    let keeps_path = view.path.split('?').next() == Some(&explanation.request.path);
    (!keeps_host || !keeps_path).then_some((&view.host, &view.path))
}
