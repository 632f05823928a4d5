//! However a client behaves, it ends up with exactly the last published snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;

use super::super::client::{Client, Manner, is_wildcard, kinds};
use super::super::world::{POISON, World, poisoned, snapshot, version};
use crate::resource::{Engine, ResourceType};
use crate::server::edition::Edition;

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

#[derive(Clone, Debug)]
enum Action {
    Publish(World),
    Receive,
    Process(Manner),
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
type Run = (Vec<Action>, World, Manner);

fn runs(engine: Engine) -> impl Strategy<Value = Run> {
    (prop::collection::vec(actions(engine), 0..60), worlds(engine), manners())
}

fn names() -> impl Strategy<Value = &'static str> {
    prop::sample::select(NAMES.to_vec())
}

fn manners() -> impl Strategy<Value = Manner> {
    prop::sample::select(vec![Manner::Named, Manner::Nameless, Manner::Silent])
}

fn worlds(engine: Engine) -> impl Strategy<Value = World> {
    let flavour = prop_oneof![8 => 0..3_u8, 1 => Just(POISON)];
    prop::collection::btree_map((any_kind(engine), names()), flavour, 0..25)
}

fn actions(engine: Engine) -> impl Strategy<Value = Action> {
    prop_oneof![
        3 => worlds(engine).prop_map(Action::Publish),
        6 => Just(Action::Receive),
        6 => manners().prop_map(Action::Process),
        2 => (any_kind(engine), names()).prop_map(|(kind, name)| Action::Subscribe(kind, name)),
        1 => (any_kind(engine), names()).prop_map(|(kind, name)| Action::Unsubscribe(kind, name)),
        1 => Just(Action::Reconnect),
        1 => (0..6000_u64).prop_map(Action::Wait),
    ]
}

fn act(client: &mut Client, action: Action, world: &mut World) {
    match action {
        Action::Publish(next) => {
            let generation = client.newest.generation + 1;
            client.publish(Edition { generation, snapshot: snapshot(&next) });
            *world = next;
        }
        Action::Receive => drop(client.receive().is_some()),
        Action::Process(manner) => drop(client.process(manner)),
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
    let (mut client, mut world) = (Client::of(Engine::Envoy, poisoned(&NAMES)), World::new());
    for action in [
        Action::Subscribe(kind, "a"),
        Action::Subscribe(kind, "b"),
        Action::Publish([((kind, "a"), 0)].into()),
        Action::Receive,
        Action::Process(Manner::Named),
        Action::Publish([((kind, "a"), 0), ((kind, "b"), POISON)].into()),
        Action::Reconnect,
        Action::Subscribe(kind, "a"),
    ] {
        act(&mut client, action, &mut world);
    }
    client.finish(Manner::Named);
    assert_eq!(client.version(kind, "a"), Some(&*version(kind, "a", 0)));
}

#[test]
fn a_client_that_never_acks_gets_all_endpoints_except_those_it_rejects() {
    let kind = ResourceType::NativeEndpoints;
    let mut client = Client::of(Engine::Native, poisoned(&NAMES));
    let world = NAMES.map(|name| ((kind, name), if name == "e" { POISON } else { 0 }));
    act(&mut client, Action::Publish(world.into()), &mut World::new());
    client.finish(Manner::Silent);
    assert_eq!(NAMES.map(|name| client.version(kind, name).is_some()), [true, true, true, true, false]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    /// For a rejected resource, the client has an accepted version or none.
    #[test]
    fn the_client_ends_with_the_last_snapshot(
        (engine, (actions, last, manner)) in engines().prop_flat_map(|engine| (Just(engine), runs(engine))),
    ) {
        let bad = poisoned(&NAMES);
        let mut client = Client::of(engine, bad.clone());
        let mut world = World::new();
        for action in actions {
            act(&mut client, action, &mut world);
        }
        act(&mut client, Action::Publish(last), &mut world);
        client.finish(manner);

        let wanted = |kind: ResourceType, name: &str| {
            is_wildcard(kind) || client.names.get(&kind).is_some_and(|names| names.contains(name))
        };
        let mut expected = BTreeMap::new();
        for ((kind, name), flavour) in &world {
            let key = (*kind, (*name).to_owned());
            match (*flavour == POISON, client.has.get(&key)) {
                _ if !wanted(*kind, name) => {}
                (false, _) => drop(expected.insert(key, version(*kind, name, *flavour))),
                (true, Some(good)) if !bad.contains(good) => drop(expected.insert(key, good.clone())),
                (true, _) => {}
            }
        }
        prop_assert_eq!(&client.has, &expected);
    }
}
