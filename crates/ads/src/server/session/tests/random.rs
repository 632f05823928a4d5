//! However a client behaves, it ends up with exactly the last published snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;

use super::super::client::{Client, ReplyMode, is_wildcard, kinds};
use super::super::fixtures::{POISON, Resources, poisoned, snapshot, version};
use crate::resource::{Engine, ResourceType};
use crate::server::version::VersionedSnapshot;

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

#[derive(Clone, Debug)]
enum Action {
    Publish(Resources),
    Receive,
    Process(ReplyMode),
    Subscribe(ResourceType, &'static str),
    Unsubscribe(ResourceType, &'static str),
    Reconnect,
    Wait(u64),
}

fn any_kind(engine: Engine) -> impl Strategy<Value = ResourceType> {
    prop::sample::select(kinds(engine))
}

fn engines() -> impl Strategy<Value = Engine> {
    prop::sample::select(vec![Engine::Envoy, Engine::Native])
}

/// The actions, the last snapshot, and how the client replies to it.
type Run = (Vec<Action>, Resources, ReplyMode);

fn runs(engine: Engine) -> impl Strategy<Value = Run> {
    (prop::collection::vec(actions(engine), 0..60), any_resources(engine), modes())
}

fn names() -> impl Strategy<Value = &'static str> {
    prop::sample::select(NAMES.to_vec())
}

fn modes() -> impl Strategy<Value = ReplyMode> {
    prop::sample::select(vec![ReplyMode::Named, ReplyMode::Nameless, ReplyMode::Silent])
}

fn any_resources(engine: Engine) -> impl Strategy<Value = Resources> {
    let variant = prop_oneof![8 => 0..3_u8, 1 => Just(POISON)];
    prop::collection::btree_map((any_kind(engine), names()), variant, 0..25)
}

fn actions(engine: Engine) -> impl Strategy<Value = Action> {
    prop_oneof![
        3 => any_resources(engine).prop_map(Action::Publish),
        6 => Just(Action::Receive),
        6 => modes().prop_map(Action::Process),
        2 => (any_kind(engine), names()).prop_map(|(kind, name)| Action::Subscribe(kind, name)),
        1 => (any_kind(engine), names()).prop_map(|(kind, name)| Action::Unsubscribe(kind, name)),
        1 => Just(Action::Reconnect),
        1 => (0..6000_u64).prop_map(Action::Wait),
    ]
}

fn apply_action(client: &mut Client, action: Action, resources: &mut Resources) {
    match action {
        Action::Publish(next) => {
            let generation = client.newest.generation + 1;
            client.publish(VersionedSnapshot { generation, snapshot: snapshot(&next) });
            *resources = next;
        }
        Action::Receive => drop(client.receive().is_some()),
        Action::Process(mode) => drop(client.process(mode)),
        Action::Subscribe(kind, name) if !is_wildcard(kind) => client.subscribe(kind, name),
        Action::Unsubscribe(kind, name) if !is_wildcard(kind) => client.unsubscribe(kind, name),
        Action::Subscribe(..) | Action::Unsubscribe(..) => {}
        Action::Reconnect => client.reconnect(),
        Action::Wait(milliseconds) => client.now += Duration::from_millis(milliseconds),
    }
}

#[test]
fn a_resubscribed_resource_arrives_although_its_response_is_nacked_for_another() {
    let kind = ResourceType::Secret;
    let (mut client, mut resources) =
        (Client::with_engine(Engine::Envoy, poisoned(&NAMES)), Resources::new());
    for action in [
        Action::Subscribe(kind, "a"),
        Action::Subscribe(kind, "b"),
        Action::Publish([((kind, "a"), 0)].into()),
        Action::Receive,
        Action::Process(ReplyMode::Named),
        Action::Publish([((kind, "a"), 0), ((kind, "b"), POISON)].into()),
        Action::Reconnect,
        Action::Subscribe(kind, "a"),
    ] {
        apply_action(&mut client, action, &mut resources);
    }
    client.run_until_idle(ReplyMode::Named);
    assert_eq!(client.version(kind, "a"), Some(&*version(kind, "a", 0)));
}

#[test]
fn a_client_that_never_acks_gets_all_endpoints_except_those_it_rejects() {
    let kind = ResourceType::NativeEndpoints;
    let mut client = Client::with_engine(Engine::Native, poisoned(&NAMES));
    let resources = NAMES.map(|name| ((kind, name), if name == "e" { POISON } else { 0 }));
    apply_action(&mut client, Action::Publish(resources.into()), &mut Resources::new());
    client.run_until_idle(ReplyMode::Silent);
    assert_eq!(NAMES.map(|name| client.version(kind, name).is_some()), [true, true, true, true, false]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    /// For a rejected resource, the client has an accepted version or none.
    #[test]
    fn the_client_ends_with_the_last_snapshot(
        (engine, (actions, last, mode)) in engines().prop_flat_map(|engine| (Just(engine), runs(engine))),
    ) {
        let poisoned_versions = poisoned(&NAMES);
        let mut client = Client::with_engine(engine, poisoned_versions.clone());
        let mut resources = Resources::new();
        for action in actions {
            apply_action(&mut client, action, &mut resources);
        }
        apply_action(&mut client, Action::Publish(last), &mut resources);
        client.run_until_idle(mode);

        let is_subscribed = |kind: ResourceType, name: &str| {
            is_wildcard(kind) || client.names.get(&kind).is_some_and(|names| names.contains(name))
        };
        let mut expected = BTreeMap::new();
        for ((kind, name), variant) in &resources {
            let key = (*kind, (*name).to_owned());
            match (*variant == POISON, client.accepted_versions.get(&key)) {
                _ if !is_subscribed(*kind, name) => {}
                (false, _) => drop(expected.insert(key, version(*kind, name, *variant))),
                (true, Some(last_good)) if !poisoned_versions.contains(last_good) => drop(expected.insert(key, last_good.clone())),
                (true, _) => {}
            }
        }
        prop_assert_eq!(&client.accepted_versions, &expected);
    }
}
