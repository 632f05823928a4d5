//! A model survives encoding and decoding.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portcullis_ads::{ResourceType, Snapshot};
use portcullis_model::{
    Certificate, Cluster, Endpoint, EndpointAddress, Endpoints, HashKey, HeaderName, Hints, LoadBalancer,
    Locality, Model, Route, Rule, TrafficPolicy, ZoneAwareness,
};
use portcullis_wire::{ModelAssembler, NativeTranslator};

use super::models::{all_resources, assembler_with, encoded, example, examples, is_complete, used_clusters};

/// The private keys of all certificates, by source object.
fn keys(model: &Model) -> BTreeMap<String, Vec<u8>> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let server_certificates =
        listeners.filter_map(|listener| listener.protocol.tls()).flat_map(|tls| &tls.certificates);
    let client_certificates =
        model.clusters.values().filter_map(|cluster| cluster.tls.as_ref()?.identity.as_ref());
    let key = |one: &Arc<Certificate>| (one.origin().to_string(), one.private_key().secret_der().to_vec());
    server_certificates.chain(client_certificates).map(key).collect()
}

#[test]
fn every_example_round_trips() {
    let mut with_keys = 0;
    for (name, model) in examples() {
        let mut assembler = assembler_with(&encoded(&model));
        let received = assembler.model().unwrap_or_else(|| panic!("{name} lacks {:?}", assembler.awaits()));
        assert_eq!(received.ports, model.ports, "{name}");
        assert!(is_complete(&received), "{name}");
        for key in used_clusters(&model) {
            assert_eq!(received.clusters.get(key), model.clusters.get(key), "{name}");
            assert_eq!(received.endpoints.get(&key.endpoints), model.endpoints.get(&key.endpoints), "{name}");
        }
        assert_eq!(keys(&received), keys(&model), "{name}");
        with_keys += keys(&model).len();
    }
    assert!(with_keys > 0, "no example has a certificate");
}

/// The encoding depends only on the model.
#[test]
fn a_decoded_model_encodes_to_the_same_resources() {
    for (name, model) in examples() {
        let sent = encoded(&model);
        let received = assembler_with(&sent).model().unwrap();
        assert_eq!(encoded(&received), sent, "{name}");
    }
}

/// Neither as DER, as PEM, nor in `Debug` output.
#[test]
fn private_keys_appear_only_in_secrets() {
    let contains = |body: &[u8], part: &[u8]| body.windows(part.len()).any(|window| window == part);
    let mut found = 0;
    for (name, model) in examples() {
        for (kind, resource) in encoded(&model) {
            for key in keys(&model).values() {
                let contains_key = contains(&resource.body, key);
                assert!(!contains_key || kind == ResourceType::NativeSecret, "{name}: {}", resource.name);
                found += usize::from(contains_key);
            }
            assert!(!contains(&resource.body, b"PRIVATE KEY"), "{name}: {}", resource.name);
            assert!(!format!("{resource:?}").contains(&format!("{:?}", resource.body)), "{name}");
        }
    }
    assert!(found > 0, "no secret has its key");
}

/// Engines compare allocations to find what to rebuild.
#[test]
fn unchanged_parts_keep_their_allocation() {
    let mut model = Model::clone(&example("quickstart"));
    let (mut translator, mut assembler) = (NativeTranslator::new(), ModelAssembler::new());
    let mut send = |model: &Model| {
        let snapshot = translator.update(&Arc::new(model.clone()));
        let resources = all_resources(snapshot);
        for kind in ResourceType::NATIVE {
            let of_kind =
                resources.iter().filter(|(other_kind, _)| *other_kind == kind).map(|(_, one)| one.clone());
            assert_eq!(assembler.apply(kind, of_kind.collect(), &[]), []);
        }
        assembler.model().unwrap()
    };
    let before = send(&model);
    assert!(Arc::ptr_eq(&send(&model), &before), "an equal model is the same");
    let changed = change_a_rule(&mut model);
    let after = send(&model);
    let (mut reused, mut rebuilt) = (0, 0);
    for (address, port) in &after.ports {
        let old = before.ports[address].listeners.iter();
        for (new, old) in port.listeners.iter().zip(old) {
            assert_eq!(new.protocol.tls().map(Arc::as_ptr), old.protocol.tls().map(Arc::as_ptr));
            for (new, old) in new.routes.iter().zip(&old.routes) {
                let is_reused = Arc::ptr_eq(new, old);
                assert_eq!(is_reused, new.origin.to_string() != changed, "{}", new.origin);
                if is_reused {
                    reused += 1;
                } else {
                    rebuilt += 1;
                }
                for (new, old) in new.rules.iter().zip(&old.rules) {
                    assert_eq!(Arc::ptr_eq(new, old), new == old, "{:?}", new.id);
                }
            }
        }
    }
    assert!(reused > 0 && rebuilt > 0, "{reused} routes stay, {rebuilt} do not");
    assert!(
        Arc::ptr_eq(&after.clusters, &before.clusters) && Arc::ptr_eq(&after.endpoints, &before.endpoints)
    );
}

/// Gives the first rule of the first route another timeout; returns the route's name.
fn change_a_rule(model: &mut Model) -> String {
    let first = Arc::clone(
        model.ports.values().flat_map(|port| &port.listeners).flat_map(|l| &l.routes).next().unwrap(),
    );
    let mut rules = first.rules.clone();
    let mut rule = Rule::clone(&rules[0]);
    rule.timeouts.request = Some(Duration::from_secs(77));
    rules[0] = Arc::new(rule);
    let changed = Arc::new(Route { rules, ..Route::clone(&first) });
    for port in model.ports.values_mut() {
        for (index, listener) in port.listeners.clone().iter().enumerate() {
            if let Some(at) = listener.routes.iter().position(|route| Arc::ptr_eq(route, &first)) {
                let mut listener = Arc::clone(listener);
                Arc::make_mut(&mut listener).routes.replace(at, Arc::clone(&changed));
                Arc::make_mut(port).listeners.replace(index, listener);
            }
        }
    }
    first.origin.to_string()
}

#[test]
fn a_traffic_policy_arrives_unchanged() {
    let mut model = Model::clone(&example("quickstart"));
    let key = used_clusters(&model)[0].clone();
    let load_balancer = LoadBalancer::ConsistentHash(portcullis_model::ConsistentHash::by(HashKey::Header(
        HeaderName::new("x-user").unwrap(),
    )));
    let policy = Arc::new(TrafficPolicy {
        connect_timeout: Some(Duration::from_millis(250)),
        load_balancer,
        ..TrafficPolicy::default()
    });
    let cluster = Arc::new(Cluster {
        key: key.clone(),
        tls: None,
        policy,
        is_dynamic_resolver: false,
        proxy_locality: None,
    });
    Arc::make_mut(&mut model.clusters).insert(key.clone(), Arc::clone(&cluster));
    let received = assembler_with(&encoded(&Arc::new(model))).model().unwrap();
    assert_eq!(received.clusters.get(&key), Some(&cluster));
}

#[test]
fn a_zone_aware_backend_keeps_all_endpoints_and_tells_the_proxy_its_locality() {
    let locality = Locality { zone: Some("east".into()), node: Some("n1".into()) };
    let mut model = Model::clone(&example("quickstart"));
    let key = used_clusters(&model)[0].clone();
    let endpoint = |port, zone: &str| Endpoint {
        hints: Hints { zones: vec![zone.into()], nodes: Vec::new() },
        ..Endpoint::ready(EndpointAddress::Socket(([192, 0, 2, 1], port).into()))
    };
    let all = vec![endpoint(1, "east"), endpoint(2, "west")];
    let hinted = Endpoints { key: key.endpoints.clone(), endpoints: all.clone() };
    Arc::make_mut(&mut model.endpoints).insert(key.endpoints.clone(), Arc::new(hinted));
    let received = |snapshot: &Snapshot| {
        let model = assembler_with(&all_resources(snapshot)).model().unwrap();
        let proxy_locality = model.clusters.get(&key).unwrap().proxy_locality.as_deref().cloned();
        (model.endpoints.get(&key.endpoints).unwrap().endpoints.clone(), proxy_locality)
    };
    let mut translator = NativeTranslator::new();
    translator.set_localities([&locality]);
    translator.update(&Arc::new(model.clone()));
    assert_eq!(received(&translator.snapshot_in(&locality).unwrap()), (vec![endpoint(1, "east")], None));

    let zones = Some(ZoneAwareness::PreferLocal { min_endpoints: 1, percent: 100, force_from: None });
    let policy = Arc::new(TrafficPolicy { zones, ..TrafficPolicy::default() });
    let cluster = Cluster { policy, ..Cluster::new(key.clone(), None) };
    Arc::make_mut(&mut model.clusters).insert(key.clone(), Arc::new(cluster));
    assert_eq!(received(translator.update(&Arc::new(model))), (all.clone(), None));
    assert_eq!(received(&translator.snapshot_in(&locality).unwrap()), (all, Some(locality)));
}
