//! Where the protocol differs for native proxies.

use std::collections::BTreeSet;

use super::super::SessionEvent;
use super::super::client::{Client, ReplyMode};
use super::super::fixtures::{POISON, Resources, poisoned, snapshot};
use super::protocol::{adds, next, publish, rejected, removes, resources, summary};
use crate::resource::Engine;
use crate::resource::ResourceType::{
    self, Cluster, Listener, NativeCluster, NativeEndpoints, NativeListener, NativePort, NativeRoute,
    NativeRule, NativeSecret,
};
use crate::server::version::VersionedSnapshot;

fn client(resources: &Resources) -> Client {
    let mut client = Client::of(Engine::Native, poisoned(&["a", "b", "c", "d", "e", "f", "g"]));
    publish(&mut client, resources);
    client
}

fn whole() -> Resources {
    ResourceType::NATIVE.into_iter().map(|kind| ((kind, "a"), 0)).collect()
}

/// A starting proxy has everything after one round trip, ports last. Removals follow once all additions are
/// acknowledged, ports first.
#[test]
fn additions_are_sent_together_and_removals_after_their_ack() {
    let mut client = client(&whole());
    let order =
        [NativeEndpoints, NativeSecret, NativeCluster, NativeRule, NativeRoute, NativeListener, NativePort];
    for kind in order {
        assert_eq!(next(&mut client), adds(kind, &["a"]));
    }
    assert_eq!(next(&mut client), None);
    client.finish(ReplyMode::Named);
    assert!(client.pending_events.contains(&SessionEvent::Settled(1)));

    publish(&mut client, &resources([(NativePort, "b", 0)]));
    assert_eq!(next(&mut client), Some((NativePort, vec!["b".to_owned()], vec!["a".to_owned()])));
    assert_eq!(next(&mut client), None, "the port's dependencies stay until its removal is acknowledged");
    client.process(ReplyMode::Named);
    let reverse = [NativeListener, NativeRoute, NativeRule, NativeCluster, NativeEndpoints, NativeSecret];
    for kind in reverse {
        assert_eq!(next(&mut client), removes(kind, &["a"]));
        client.process(ReplyMode::Named);
    }
}

/// Otherwise a proxy could not know that its configuration is complete.
#[test]
fn empty_types_get_a_response_too() {
    let mut client = client(&Resources::new());
    let mut take_in_flight = BTreeSet::new();
    while let Some((kind, brought, _)) = next(&mut client) {
        assert_eq!(brought, Vec::<String>::new());
        take_in_flight.insert(kind);
    }
    assert_eq!(take_in_flight, ResourceType::NATIVE.into_iter().collect());
}

#[test]
fn a_changed_rule_is_all_that_is_sent() {
    let mut known = whole();
    known.insert((NativeRule, "b"), 0);
    let mut client = client(&known);
    client.finish(ReplyMode::Named);
    known.insert((NativeRule, "b"), 1);
    publish(&mut client, &known);
    assert_eq!(next(&mut client), adds(NativeRule, &["b"]));
    client.process(ReplyMode::Named);
    assert_eq!(next(&mut client), None);
}

/// When one of seven rules is rejected, the others are not sent again.
#[test]
fn the_rest_of_a_nacked_response_is_accepted() {
    let names = ["a", "b", "c", "d", "e", "f", "g"];
    let mut rules: Resources = names.into_iter().map(|name| ((NativeRule, name), 0)).collect();
    rules.insert((NativeRule, "d"), POISON);
    let mut client = client(&rules);
    let mut sent = 0;
    while let Some(response) = client.receive().map(summary) {
        sent += response.1.len();
    }
    assert_eq!(sent, 7);
    while client.process(ReplyMode::Named) {}
    assert_eq!(next(&mut client), None);
    assert_eq!(rejected(&client), ["d"]);
    assert_eq!(client.has.len(), 6);
    let applied = client.pending_events.iter().find_map(|notice| match notice {
        SessionEvent::Applied(NativeRule, resources) => Some(resources.len()),
        _ => None,
    });
    assert_eq!(applied, Some(6));
    assert!(client.pending_events.contains(&SessionEvent::Settled(1)));
}

/// A native proxy waits for every referenced resource until it has accepted or rejected it.
#[test]
fn a_rejected_resource_is_sent_again_on_the_next_stream() {
    let mut client = client(&resources([(NativeRule, "a", 0), (NativeRule, "b", POISON)]));
    client.finish(ReplyMode::Named);
    client.pending_events.clear();
    client.reconnect();
    client.finish(ReplyMode::Named);
    assert_eq!(rejected(&client), ["b"]);
}

#[test]
fn a_snapshot_for_another_engine_is_ignored() {
    let mut ours = client(&whole());
    ours.finish(ReplyMode::Named);
    let had = ours.has.clone();
    let envoys = resources([(Cluster, "a", 0), (Listener, "a", 0)]);
    publish(&mut ours, &envoys);
    ours.finish(ReplyMode::Named);
    assert_eq!(ours.has, had);

    let mut envoy = Client::new(BTreeSet::new());
    envoy.publish(VersionedSnapshot { generation: 1, snapshot: snapshot(&whole()) });
    assert_eq!(envoy.receive(), None, "it waits, as if nothing was published");
    envoy.publish(VersionedSnapshot { generation: 2, snapshot: snapshot(&envoys) });
    assert_eq!(envoy.receive().map(summary), adds(Cluster, &["a"]));
}
