//! A client never has a dangling reference.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::super::client::{Client, ReplyMode};
use super::super::fixtures::{Resources, snapshot};
use crate::resource::ResourceType::{self, Cluster, Endpoints, Listener, Routes};
use crate::server::version::VersionedSnapshot;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// Each listener uses the route table of the same name. That refers to the cluster of the same name and, depending
/// on its variant, to a second one. Names missing from `variants` do not exist.
fn consistent_resources(variants: &BTreeMap<&'static str, u8>) -> Resources {
    let mut resources = Resources::new();
    for (name, variant) in variants {
        resources.insert((Listener, name), 0);
        resources.insert((Routes, name), *variant);
        for cluster in second_cluster(*variant).into_iter().chain([*name]) {
            resources.insert((Cluster, cluster), 0);
            resources.insert((Endpoints, cluster), *variant);
        }
    }
    resources
}

fn second_cluster(variant: u8) -> Option<&'static str> {
    NAMES.get(usize::from(variant)).copied()
}

/// Subscribes and unsubscribes as Envoy does, following the resources that the client has.
fn update_subscriptions(client: &mut Client) {
    for (kind, referred) in [(Cluster, Endpoints), (Listener, Routes)] {
        for name in NAMES {
            let has_resource = client.version(kind, name).is_some();
            let is_subscribed = client.names.get(&referred).is_some_and(|names| names.contains(name));
            match (has_resource, is_subscribed) {
                (true, false) => client.subscribe(referred, name),
                (false, true) => client.unsubscribe(referred, name),
                _ => {}
            }
        }
    }
}

fn version_of(kind: ResourceType, variant: u8, name: &str) -> String {
    super::super::fixtures::version(kind, name, variant)
}

/// The clusters that the client's route tables refer to, but that it lacks or has no endpoints for.
fn dangling_references(client: &Client) -> Vec<(&'static str, &'static str)> {
    let mut dangling_references = Vec::new();
    for table in NAMES {
        let Some(version) = client.version(Routes, table) else { continue };
        let variant = (0..5).find(|variant| version_of(Routes, *variant, table) == version).unwrap();
        for cluster in second_cluster(variant).into_iter().chain([table]) {
            if client.version(Cluster, cluster).is_none() || client.version(Endpoints, cluster).is_none() {
                dangling_references.push((table, cluster));
            }
        }
    }
    dangling_references
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    /// Clusters and their endpoints arrive before the routes that use them and are removed after them, however
    /// slowly the client replies. Each step may publish, then receives and processes some responses.
    #[test]
    fn make_before_break(
        steps in prop::collection::vec((prop::option::weighted(0.3, any_resources()), 0..3_usize, 0..3_usize), 1..60),
    ) {
        let mut client = Client::new(std::collections::BTreeSet::new());
        for (resources, received, processed) in steps {
            if let Some(variants) = resources {
                let generation = client.newest.generation + 1;
                client.publish(VersionedSnapshot { generation, snapshot: snapshot(&consistent_resources(&variants)) });
            }
            for _ in 0..received {
                client.receive();
            }
            for _ in 0..processed {
                client.process(ReplyMode::Named);
                update_subscriptions(&mut client);
                prop_assert_eq!(dangling_references(&client), []);
            }
        }
    }
}

fn any_resources() -> impl Strategy<Value = BTreeMap<&'static str, u8>> {
    prop::collection::btree_map(prop::sample::select(NAMES.to_vec()), 0..5_u8, 0..4)
}
