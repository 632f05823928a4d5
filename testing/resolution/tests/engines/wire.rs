//! A model survives the round trip to a remote native proxy. Encoded as resources and decoded again it is equal,
//! including private keys, and unchanged parts keep their allocations.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_ads::{ReceivedResource, ResourceType};
use portcullis_model::{Certificate, Cluster, Model, Origin, Trust};
use portcullis_resolution_testing::case;
use portcullis_wire::{ModelAssembler, NativeTranslator};

/// A simulated xDS stream for each fleet, and one (`None`) for the proxy outside any fleet.
#[derive(Default)]
struct RemoteProxies(BTreeMap<Option<Origin>, Proxy>);

/// Both ends of an xDS stream: the controller's translator and the proxy's assembler.
#[derive(Default)]
struct Proxy {
    translator: NativeTranslator,
    assembler: ModelAssembler,
    /// Versions of what was sent, by type and name.
    sent: BTreeMap<(ResourceType, String), String>,
    model: Arc<Model>,
    assembled: Arc<Model>,
}

impl RemoteProxies {
    /// Sends the model to every proxy, and reports where the decoded one differs.
    fn round_trip_errors(&mut self, model: &Arc<Model>) -> Vec<String> {
        let local_model = Model { fleets: Arc::default(), ..(**model).clone() };
        let fleets =
            model.fleets.keys().filter_map(|fleet| Some((Some(fleet.clone()), model.of_fleet(fleet)?)));
        let all = fleets.chain([(None, local_model)]);
        let checked = all.flat_map(|(fleet, model)| {
            let errors = self.0.entry(fleet.clone()).or_default().round_trip(Arc::new(model));
            errors.into_iter().map(move |what| format!("over the wire to {fleet:?}: {what}"))
        });
        checked.collect()
    }
}

impl Proxy {
    fn round_trip(&mut self, model: Arc<Model>) -> Vec<String> {
        self.send(&model);
        let Some(assembled) = self.assembler.model() else {
            return vec![format!("incomplete: {:?}", self.assembler.awaits())];
        };
        let mut errors = Vec::new();
        if let Some(missing_resource) = self.assembler.awaits() {
            errors.push(format!("incomplete: {missing_resource}"));
        }
        if assembled.ports != model.ports {
            errors.push(format!("ports: {:?} became {:?}", model.ports, assembled.ports));
        }
        errors.extend(cluster_errors(&model, &assembled));
        if keys(&assembled) != keys(&model) {
            errors.push("keys differ".to_owned());
        }
        errors.extend(self.reallocated(&model, &assembled));
        (self.model, self.assembled) = (model, assembled);
        errors
    }

    /// Sends what differs from what was sent.
    fn send(&mut self, model: &Arc<Model>) {
        let snapshot = self.translator.update(model);
        for kind in ResourceType::NATIVE {
            let mut removed: Vec<String> = self
                .sent
                .keys()
                .filter(|(sent_kind, _)| *sent_kind == kind)
                .map(|(_, name)| name.clone())
                .collect();
            let mut changed = Vec::new();
            for resource in snapshot.of(kind) {
                let (name, version) = (resource.name.to_string(), resource.version.to_string());
                removed.retain(|removed| *removed != name);
                if self.sent.insert((kind, name.clone()), version.clone()).as_ref() != Some(&version) {
                    changed.push(ReceivedResource { name, version, body: resource.body.value.clone() });
                }
            }
            removed.iter().for_each(|name| drop(self.sent.remove(&(kind, name.clone()))));
            assert_eq!(self.assembler.apply(kind, changed, &removed), []);
        }
    }

    /// Reports unchanged parts that were allocated again in the decoded model.
    fn reallocated(&self, model: &Model, assembled: &Model) -> Vec<String> {
        let mut reallocated = Vec::new();
        for (address, port) in &model.ports {
            let same = self.model.ports.get(address).is_some_and(|before| Arc::ptr_eq(before, port));
            let (one, other) = (self.assembled.ports.get(address), assembled.ports.get(address));
            if same && !one.zip(other).is_some_and(|(one, other)| Arc::ptr_eq(one, other)) {
                reallocated.push(format!("{address:?} was rebuilt"));
            }
        }
        for (key, cluster) in assembled.clusters.iter() {
            let before = self.assembled.clusters.get(key).filter(|before| *before == cluster);
            if before.is_some_and(|before| !Arc::ptr_eq(before, cluster)) {
                reallocated.push(format!("{key} was rebuilt"));
            }
        }
        reallocated
    }
}

/// Reports referenced clusters and endpoints that are missing or changed.
fn cluster_errors(model: &Model, assembled: &Model) -> Vec<String> {
    let mut errors = Vec::new();
    for (key, cluster) in assembled.clusters.iter() {
        if model.clusters.get(key) != Some(cluster) {
            errors.push(format!("{key}: {:?} became {cluster:?}", model.clusters.get(key)));
        }
    }
    for (key, endpoints) in assembled.endpoints.iter() {
        if model.endpoints.get(key) != Some(endpoints) {
            errors.push(format!("{key}: {:?} became {endpoints:?}", model.endpoints.get(key)));
        }
    }
    let listeners = assembled.ports.values().flat_map(|port| &port.listeners);
    let routes = listeners.flat_map(|listener| listener.routes.iter().chain(&listener.grpc_routes));
    let clusters = routes.flat_map(|route| &route.rules).flat_map(|rule| rule.clusters());
    for key in clusters {
        if !assembled.clusters.contains_key(key) || !assembled.endpoints.contains_key(&key.endpoints) {
            errors.push(format!("{key} is missing"));
        }
    }
    errors
}

/// The private key of every certificate.
fn keys(model: &Model) -> BTreeMap<Origin, Vec<u8>> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let served = listeners.flat_map(|listener| {
        let tls = listener.protocol.tls().into_iter().flat_map(|tls| &tls.certificates);
        tls.chain(&listener.client_certificate)
    });
    let key = |certificate: &Arc<Certificate>| {
        (certificate.origin().clone(), certificate.private_key().secret_der().to_vec())
    };
    served.map(key).collect()
}

#[test]
fn every_case_survives_the_round_trip() {
    let (cases, mut failures) = (case::all(), Vec::new());
    assert!(!cases.is_empty());
    for (file, case) in cases {
        let mut proxies = RemoteProxies::default();
        let errors = case.check_models(|model| proxies.round_trip_errors(model));
        failures.extend(errors.iter().map(|error| format!("{file}: {}: {error}", case.name)));
    }
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

/// CA bundles keep their origins.
#[test]
fn ca_bundles_keep_their_origins() {
    let mut seen = 0;
    for (_, case) in case::all().into_iter().filter(|(file, _)| file == "backend_tls.yaml") {
        for model in case.models() {
            let mut proxy = Proxy::default();
            assert_eq!(proxy.round_trip(Arc::clone(&model)), Vec::<String>::new(), "{}", case.name);
            for (key, cluster) in proxy.assembled.clusters.iter() {
                let (sent, received) = (origins(model.clusters.get(key).unwrap()), origins(cluster));
                assert_eq!(sent, received, "{}: {key}", case.name);
                seen += received.len();
            }
        }
    }
    assert!(seen > 0, "no case has explicit CA certificates");
}

fn origins(cluster: &Cluster) -> Vec<Origin> {
    match cluster.tls.as_ref().map(|tls| &tls.trust) {
        Some(Trust::Given(set)) => set.origins().cloned().collect(),
        _ => Vec::new(),
    }
}
