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

/// A native proxy with these resources published. Each is (type, name) → variant, a number that stands for its
/// content. The proxy rejects the variant [`POISON`].
fn client(resources: &Resources) -> Client {
    let mut client = Client::with_engine(Engine::Native, poisoned(&["a", "b", "c", "d", "e", "f", "g"]));
    publish(&mut client, resources);
    client
}

fn one_of_each_type() -> Resources {
    ResourceType::NATIVE.into_iter().map(|kind| ((kind, "a"), 0)).collect()
}

/// A starting proxy has everything after one round trip, ports last. Removals follow once all additions are
/// acknowledged, ports first.
#[test]
fn additions_are_sent_together_and_removals_after_their_ack() {
    let mut client = client(&one_of_each_type());
    let order =
        [NativeEndpoints, NativeSecret, NativeCluster, NativeRule, NativeRoute, NativeListener, NativePort];
    for kind in order {
        assert_eq!(next(&mut client), adds(kind, &["a"]));
    }
    assert_eq!(next(&mut client), None);
    client.run_until_idle(ReplyMode::Named);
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
    let mut responded_types = BTreeSet::new();
    while let Some((kind, added, _)) = next(&mut client) {
        assert_eq!(added, Vec::<String>::new());
        responded_types.insert(kind);
    }
    assert_eq!(responded_types, ResourceType::NATIVE.into_iter().collect());
}

#[test]
fn a_changed_rule_is_all_that_is_sent() {
    let mut published = one_of_each_type();
    published.insert((NativeRule, "b"), 0);
    let mut client = client(&published);
    client.run_until_idle(ReplyMode::Named);
    published.insert((NativeRule, "b"), 1);
    publish(&mut client, &published);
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
    assert_eq!(client.accepted_versions.len(), 6);
    let applied = client.pending_events.iter().find_map(|event| match event {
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
    client.run_until_idle(ReplyMode::Named);
    client.pending_events.clear();
    client.reconnect();
    client.run_until_idle(ReplyMode::Named);
    assert_eq!(rejected(&client), ["b"]);
}

#[test]
fn a_snapshot_for_another_engine_is_ignored() {
    let mut native = client(&one_of_each_type());
    native.run_until_idle(ReplyMode::Named);
    let versions_before = native.accepted_versions.clone();
    let envoy_resources = resources([(Cluster, "a", 0), (Listener, "a", 0)]);
    publish(&mut native, &envoy_resources);
    native.run_until_idle(ReplyMode::Named);
    assert_eq!(native.accepted_versions, versions_before);

    let mut envoy = Client::new(BTreeSet::new());
    envoy.publish(VersionedSnapshot { generation: 1, snapshot: snapshot(&one_of_each_type()) });
    assert_eq!(envoy.receive(), None, "it waits, as if nothing was published");
    envoy.publish(VersionedSnapshot { generation: 2, snapshot: snapshot(&envoy_resources) });
    assert_eq!(envoy.receive().map(summary), adds(Cluster, &["a"]));
}
