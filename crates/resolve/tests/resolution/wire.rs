//! A model survives the round trip to a remote native proxy. Encoded as resources and decoded again it is equal,
//! including private keys, and unchanged parts keep their allocations.

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_ads::{ReceivedResource, ResourceType};
use portcullis_model::{Certificate, Cluster, Model, Origin, Trust};
use portcullis_wire::{ModelAssembler, NativeTranslator};

/// The proxies of each fleet, and those outside any fleet.
#[derive(Default)]
pub(crate) struct Wire(BTreeMap<Option<Origin>, Proxy>);

/// Both ends of a stream.
#[derive(Default)]
struct Proxy {
    translator: NativeTranslator,
    assembly: ModelAssembler,
    /// Versions of what was sent, by type and name.
    sent: BTreeMap<(ResourceType, String), String>,
    model: Arc<Model>,
    assembled: Arc<Model>,
}

impl Wire {
    /// Reports what the round trip lost.
    pub(crate) fn broken(&mut self, model: &Arc<Model>) -> Vec<String> {
        let here = Model { fleets: Arc::default(), ..(**model).clone() };
        let fleets =
            model.fleets.keys().filter_map(|fleet| Some((Some(fleet.clone()), model.of_fleet(fleet)?)));
        let all = fleets.chain([(None, here)]);
        let checked = all.flat_map(|(fleet, model)| {
            let broken = self.0.entry(fleet.clone()).or_default().carry(Arc::new(model));
            broken.into_iter().map(move |what| format!("over the wire to {fleet:?}: {what}"))
        });
        checked.collect()
    }
}

impl Proxy {
    fn carry(&mut self, model: Arc<Model>) -> Vec<String> {
        self.send(&model);
        let Some(assembled) = self.assembly.model() else {
            return vec![format!("incomplete: {:?}", self.assembly.awaits())];
        };
        let mut broken = Vec::new();
        if let Some(lacking) = self.assembly.awaits() {
            broken.push(format!("incomplete: {lacking}"));
        }
        if assembled.ports != model.ports {
            broken.push(format!("ports: {:?} became {:?}", model.ports, assembled.ports));
        }
        broken.extend(upstreams(&model, &assembled));
        if keys(&assembled) != keys(&model) {
            broken.push("keys differ".to_owned());
        }
        broken.extend(self.moved(&model, &assembled));
        (self.model, self.assembled) = (model, assembled);
        broken
    }

    /// Sends what differs from what was sent.
    fn send(&mut self, model: &Arc<Model>) {
        let snapshot = self.translator.update(model);
        for kind in ResourceType::NATIVE {
            let mut gone: Vec<String> =
                self.sent.keys().filter(|(of, _)| *of == kind).map(|(_, name)| name.clone()).collect();
            let mut changed = Vec::new();
            for resource in snapshot.of(kind) {
                let (name, version) = (resource.name.to_string(), resource.version.to_string());
                gone.retain(|gone| *gone != name);
                if self.sent.insert((kind, name.clone()), version.clone()).as_ref() != Some(&version) {
                    changed.push(ReceivedResource { name, version, body: resource.body.value.clone() });
                }
            }
            gone.iter().for_each(|name| drop(self.sent.remove(&(kind, name.clone()))));
            assert_eq!(self.assembly.apply(kind, changed, &gone), []);
        }
    }

    /// Parts that the two models shared but that the decoded ones do not.
    fn moved(&self, model: &Model, assembled: &Model) -> Vec<String> {
        let mut moved = Vec::new();
        for (address, port) in &model.ports {
            let same = self.model.ports.get(address).is_some_and(|before| Arc::ptr_eq(before, port));
            let (one, other) = (self.assembled.ports.get(address), assembled.ports.get(address));
            if same && !one.zip(other).is_some_and(|(one, other)| Arc::ptr_eq(one, other)) {
                moved.push(format!("{address:?} was rebuilt"));
            }
        }
        for (key, cluster) in assembled.clusters.iter() {
            let before = self.assembled.clusters.get(key).filter(|before| *before == cluster);
            if before.is_some_and(|before| !Arc::ptr_eq(before, cluster)) {
                moved.push(format!("{key} was rebuilt"));
            }
        }
        moved
    }
}

/// Every referenced cluster is present and unchanged.
fn upstreams(model: &Model, assembled: &Model) -> Vec<String> {
    let mut broken = Vec::new();
    for (key, cluster) in assembled.clusters.iter() {
        if model.clusters.get(key) != Some(cluster) {
            broken.push(format!("{key}: {:?} became {cluster:?}", model.clusters.get(key)));
        }
    }
    for (key, endpoints) in assembled.endpoints.iter() {
        if model.endpoints.get(key) != Some(endpoints) {
            broken.push(format!("{key}: {:?} became {endpoints:?}", model.endpoints.get(key)));
        }
    }
    let listeners = assembled.ports.values().flat_map(|port| &port.listeners);
    let routes = listeners.flat_map(|listener| listener.routes.iter().chain(&listener.grpc_routes));
    let clusters = routes.flat_map(|route| &route.rules).flat_map(|rule| rule.clusters());
    for key in clusters {
        if !assembled.clusters.contains_key(key) || !assembled.endpoints.contains_key(&key.endpoints) {
            broken.push(format!("{key} is missing"));
        }
    }
    broken
}

/// The key of every certificate.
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

/// CA bundles keep their origins.
#[test]
fn ca_bundles_keep_their_origins() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cases/backend_tls.yaml");
    let cases = crate::case::Case::read_all(&std::fs::read_to_string(folder).unwrap()).unwrap();
    let mut seen = 0;
    for case in cases {
        for model in case.models() {
            let mut proxy = Proxy::default();
            assert_eq!(proxy.carry(Arc::clone(&model)), Vec::<String>::new(), "{}", case.name);
            for (key, cluster) in proxy.assembled.clusters.iter() {
                let (sent, came) = (origins(model.clusters.get(key).unwrap()), origins(cluster));
                assert_eq!(sent, came, "{}: {key}", case.name);
                seen += came.len();
            }
        }
    }
    assert!(seen > 0, "no case trusts given authorities");
}

fn origins(cluster: &Cluster) -> Vec<Origin> {
    match cluster.tls.as_ref().map(|tls| &tls.trust) {
        Some(Trust::Given(set)) => set.origins().cloned().collect(),
        _ => Vec::new(),
    }
}
