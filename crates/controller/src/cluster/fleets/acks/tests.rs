use envoy_types::pb::envoy::config::listener::v3::Listener;
use portcullis_api::Kind;

use super::*;

const LISTENER: &str = "0.0.0.0:80/tcp";

fn resource(flavour: &str) -> Arc<Resource> {
    let listener = Listener { stat_prefix: flavour.to_owned(), ..Listener::default() };
    Arc::new(Resource::new(LISTENER.into(), &listener, Vec::new()))
}

fn snapshot(flavour: &str) -> Snapshot {
    let mut snapshot = Snapshot::default();
    let resource = resource(flavour);
    snapshot.put(ResourceType::Listener, Arc::new([(Arc::clone(&resource.name), resource)].into()));
    snapshot
}

fn node(id: &str) -> Arc<Node> {
    Arc::new(Node { id: id.into(), cluster: "edge/web".into(), version: "".into() })
}

struct Rig {
    acks: FleetAckState,
    now: Instant,
}

impl Rig {
    fn publish(&mut self, generation: Generation, flavour: &str) -> Vec<String> {
        let owner = ObjectKey::new(Kind::Gateway, "edge", "web");
        let snapshot = snapshot(flavour);
        reported(&self.acks.publish((&"edge/web".into(), &owner), (generation, &snapshot), self.now))
    }

    fn handle_event(&mut self, event: &Event) -> Vec<String> {
        reported(&self.acks.handle_event(event, self.now))
    }

    fn connect(&mut self, id: &str) -> Vec<String> {
        self.handle_event(&Event::Connected { node: node(id) })
    }

    fn disconnect(&mut self, id: &str) -> Vec<String> {
        self.handle_event(&Event::Disconnected { node: node(id) })
    }

    fn apply(&mut self, id: &str, flavour: &str) -> Vec<String> {
        let resources = vec![resource(flavour)];
        self.handle_event(&Event::Applied { node: node(id), kind: ResourceType::Listener, resources })
    }

    fn refuse(&mut self, id: &str, flavour: &str, reason: NackReason, message: &str) -> Vec<String> {
        let (resource, message) = (resource(flavour), message.into());
        self.handle_event(&Event::Refused {
            node: node(id),
            kind: ResourceType::Listener,
            resource,
            reason,
            message,
        })
    }

    fn settle(&mut self, id: &str, generation: Generation) -> Vec<String> {
        self.handle_event(&Event::Settled { node: node(id), generation })
    }
}

fn rig() -> Rig {
    let started = Instant::now();
    Rig { acks: FleetAckState::new(started), now: started + RECONNECT_GRACE }
}

fn reported(changes: &[Change]) -> Vec<String> {
    let message = |change: &Change| match change {
        Change::Report(Report::FleetBind(_, _, BindOutcome::Bound)) => "bound".to_owned(),
        Change::Report(Report::FleetBind(_, _, BindOutcome::Failed { failure, message })) => {
            format!("{failure:?}: {message}")
        }
        Change::Report(Report::FleetAwaits(..)) => "awaited".to_owned(),
        Change::Retract(ReportKey::FleetBind(..)) => "not bound".to_owned(),
        Change::Retract(ReportKey::FleetAwaits(..)) => "not awaited".to_owned(),
        other => panic!("{other:?}"),
    };
    changes.iter().map(message).collect()
}

const NOTHING: [&str; 0] = [];

/// A new Gateway waits for its Envoys, and is bound when one of them ACKs its listener.
#[test]
fn a_listener_is_bound_when_an_envoy_has_it() {
    let mut rig = rig();
    assert_eq!(rig.publish(1, "a"), ["awaited"]);
    assert_eq!(rig.connect("one"), ["not awaited"]);
    assert_eq!(rig.apply("one", "a"), ["bound"]);
    assert_eq!(rig.connect("two"), NOTHING);
    assert_eq!(rig.disconnect("one"), ["not bound"]);
    assert_eq!(rig.settle("two", 1), ["bound"]);
}

/// The previous version keeps serving during an update. A NACK of the update is reported separately.
#[test]
fn a_pending_update_keeps_the_listener_bound() {
    let mut rig = rig();
    rig.publish(1, "a");
    rig.connect("one");
    rig.apply("one", "a");
    assert_eq!(rig.publish(2, "b"), NOTHING);
    assert_eq!(rig.refuse("one", "b", NackReason::Invalid, "no"), NOTHING);
    assert_eq!(rig.publish(3, "c"), NOTHING);
    assert_eq!(rig.apply("one", "c"), NOTHING);
}

/// A listener is not bound if an Envoy rejects it and has no earlier version, even if another Envoy has it.
#[test]
fn a_nack_of_the_first_version_is_reported() {
    let mut rig = rig();
    rig.publish(1, "a");
    rig.connect("one");
    rig.connect("two");
    rig.apply("one", "a");
    assert_eq!(rig.refuse("two", "a", NackReason::Invalid, "no"), ["Refused: no"]);
    let message = "cannot bind '0.0.0.0:80': Permission denied";
    assert_eq!(rig.refuse("two", "a", NackReason::CannotBind, message), [format!("NotPermitted: {message}")]);
    assert_eq!(rig.apply("two", "a"), ["bound"]);
}

/// An Envoy that reconnects to another controller is already in sync and ACKs nothing. It is not reported absent
/// meanwhile.
#[test]
fn a_proxy_that_reconnects_in_time_is_never_absent() {
    let mut rig = rig();
    rig.now -= RECONNECT_GRACE;
    assert_eq!(rig.connect("one"), NOTHING);
    assert_eq!(rig.publish(1, "a"), NOTHING);
    assert_eq!(rig.settle("one", 1), ["bound"]);
    // A new stream is open before the end of the old one is noticed.
    assert_eq!(rig.connect("one"), NOTHING);
    assert_eq!(rig.disconnect("one"), NOTHING);
    assert_eq!(rig.disconnect("one"), NOTHING);
    rig.now = rig.acks.next().unwrap();
    assert_eq!(reported(&rig.acks.expire(rig.now)), ["not bound", "awaited"]);
    assert_eq!(rig.acks.next(), None);
}

/// The Envoys of a withdrawn fleet are still known when it is published again.
#[test]
fn a_withdrawn_fleet_can_be_published_again() {
    let mut rig = rig();
    rig.publish(1, "a");
    rig.connect("one");
    rig.apply("one", "a");
    assert_eq!(reported(&rig.acks.withdraw("edge/web")), ["not bound"]);
    assert_eq!(rig.publish(2, "a"), ["bound"]);
}

/// Ready pods have their configuration, possibly from another controller. Others report what they are waiting for.
#[test]
fn ready_pods_count_as_bound_without_a_connection() {
    let mut rig = rig();
    let observe = |rig: &mut Rig, awaits: Option<&str>| {
        reported(&rig.acks.observe("edge/web", awaits.map(Arc::from).as_ref(), rig.now))
    };
    assert_eq!(observe(&mut rig, None), NOTHING);
    assert_eq!(rig.publish(1, "a"), ["bound"]);
    assert_eq!(rig.acks.next(), None);
    assert_eq!(observe(&mut rig, Some("no pod is ready")), ["not bound", "awaited"]);
    rig.connect("one");
    rig.apply("one", "a");
    assert_eq!(observe(&mut rig, Some("no pod of another revision is ready")), NOTHING);
}
