//! A client never has a dangling reference.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::super::client::{Client, ReplyMode};
use super::super::fixtures::{HTTP, Resources, snapshot};
use super::protocol::{adds, next, publish, removes, resources};
use crate::limits;
use crate::resource::ResourceType::{self, Cluster, Endpoints, Listener, Routes};
use crate::server::version::VersionedSnapshot;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// Each listener uses the route table of the same name. That refers to the cluster of the same name and, depending
/// on its variant, to a second one. Names missing from `variants` do not exist.
fn consistent_resources(variants: &BTreeMap<&'static str, u8>) -> Resources {
    let mut resources = Resources::new();
    for (name, variant) in variants {
        resources.insert((Listener, name), HTTP);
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

    /// The same holds if the configuration changed while the client was disconnected, in whichever order the client renews
    /// its subscriptions, and whatever is sent in between.
    #[test]
    fn make_before_break_after_a_reconnection(
        before in any_resources(),
        after in any_resources(),
        renewals in Just(ResourceType::ENVOY.to_vec()).prop_shuffle(),
    ) {
        let mut client = Client::new(std::collections::BTreeSet::new());
        publish(&mut client, &consistent_resources(&before));
        process_all(&mut client);

        publish(&mut client, &consistent_resources(&after));
        client.open_stream();
        for kind in renewals {
            client.renew_subscription(kind);
            while client.receive().is_some() {}
        }
        process_all(&mut client);

        for (name, variant) in after {
            prop_assert_eq!(client.version(Routes, name), Some(&*version_of(Routes, variant, name)));
        }
    }
}

/// Exchanges responses and replies while there are any, without waiting for a timeout. No reference may dangle meanwhile.
fn process_all(client: &mut Client) {
    while client.process(ReplyMode::Named) || client.receive().is_some() {
        update_subscriptions(client);
        assert_eq!(dangling_references(client), []);
    }
}

/// A client that has the cluster `b` and a TCP listener, and has renewed only its clusters since `b` was removed.
fn client_that_has_renewed_only_clusters() -> Client {
    let mut client = Client::new(std::collections::BTreeSet::new());
    publish(&mut client, &resources([(Cluster, "b", 0), (Listener, "a", 0)]));
    client.run_until_idle(ReplyMode::Named);

    publish(&mut client, &resources([(Listener, "a", 1)]));
    client.open_stream();
    client.renew_subscription(Cluster);
    assert_eq!(next(&mut client), None);
    client
}

#[test]
fn a_reconnecting_client_without_http_listeners_need_not_subscribe_to_route_tables() {
    let mut client = client_that_has_renewed_only_clusters();
    client.renew_subscription(Listener);
    assert_eq!(next(&mut client), adds(Listener, &["a"]));
    client.process(ReplyMode::Named);
    assert_eq!(next(&mut client), removes(Cluster, &["b"]));
}

#[test]
fn the_wait_for_a_renewal_times_out() {
    let mut client = client_that_has_renewed_only_clusters();
    client.now += limits::ACK_TIMEOUT;
    assert_eq!(next(&mut client), removes(Cluster, &["b"]));
}

fn any_resources() -> impl Strategy<Value = BTreeMap<&'static str, u8>> {
    prop::collection::btree_map(prop::sample::select(NAMES.to_vec()), 0..5_u8, 0..4)
}
