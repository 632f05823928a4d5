//! Tests of the reports derived from the ACKs and NACKs of one fleet's proxies.

use envoy_types::pb::envoy::config::listener::v3::Listener;
use portcullis_api::Kind;
use portcullis_model::{Listener as ModelListener, Port};
use portcullis_testkit::model::{ListenerBuilder, origin};

use super::*;

const LISTENER: &str = "0.0.0.0:80/tcp";

/// The one listener. Different `variant`s are different versions of it.
fn resource(variant: &str) -> Arc<Resource> {
    let listener = Listener { stat_prefix: variant.to_owned(), ..Listener::default() };
    Arc::new(Resource::new(LISTENER.into(), &listener, Vec::new()))
}

fn snapshot(variant: &str) -> Snapshot {
    let mut snapshot = Snapshot::default();
    let resource = resource(variant);
    snapshot.replace(ResourceType::Listener, Arc::new([(Arc::clone(&resource.name), resource)].into()));
    snapshot
}

fn node(id: &str) -> Arc<Node> {
    Arc::new(Node { id: id.into(), cluster: "edge/web".into(), version: "".into() })
}

fn listener(name: &str, hostname: &str) -> Arc<ModelListener> {
    ListenerBuilder::new(origin("Gateway", "web"), name).hostname(hostname).build()
}

fn digest(listener: &ModelListener) -> ListenerDigest {
    ListenerDigest::new(&address_of(LISTENER).unwrap(), listener).unwrap()
}

struct Fixture {
    acks: FleetAckState,
    /// What the port serves.
    listeners: Vec<Arc<ModelListener>>,
    now: Instant,
}

impl Fixture {
    fn publish(&mut self, generation: Generation, variant: &str) -> Vec<String> {
        let owner = ObjectKey::new(Kind::Gateway, "edge", "web");
        let snapshot = snapshot(variant);
        let port = Port { listeners: self.listeners.iter().cloned().collect() };
        let ports = Ports::from([(address_of(LISTENER).unwrap(), Arc::new(port))]);
        let publication = Publication { generation, snapshot: &snapshot, ports: &ports };
        let changes = self.acks.publish((&"edge/web".into(), &owner), publication, self.now);
        self.acks.finish_model();
        reported(&changes)
    }

    fn observe(&mut self, not_ready_reason: Option<&str>) -> Vec<String> {
        reported(&self.acks.observe("edge/web", not_ready_reason.map(Arc::from).as_ref(), self.now))
    }

    fn forget_owner(&mut self) -> Vec<String> {
        reported(&self.acks.forget_owner("edge/web", self.now))
    }

    /// Another controller's proxy has acknowledged the current listeners.
    fn ack_to_peer(&mut self) -> Vec<String> {
        let listeners = self.listeners.iter().map(|listener| digest(listener)).collect();
        reported(&self.acks.set_peers(PeerAcks { listeners, ..PeerAcks::default() }, self.now))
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

    fn ack(&mut self, id: &str, variant: &str) -> Vec<String> {
        let resources = vec![resource(variant)];
        self.handle_event(&Event::Applied { node: node(id), kind: ResourceType::Listener, resources })
    }

    fn nack(&mut self, id: &str, variant: &str, reason: NackReason, message: &str) -> Vec<String> {
        let (resource, message) = (resource(variant), message.into());
        self.handle_event(&Event::Refused {
            node: node(id),
            kind: ResourceType::Listener,
            resource,
            reason,
            message,
        })
    }

    /// The proxy has responded to everything in this generation of the snapshot.
    fn settle(&mut self, id: &str, generation: Generation) -> Vec<String> {
        self.handle_event(&Event::Settled { node: node(id), generation })
    }
}

/// Starts after the grace period that follows a controller's startup, so a new fleet is reported absent at once.
fn fixture() -> Fixture {
    let started = Instant::now();
    Fixture {
        acks: FleetAckState::new(started),
        listeners: vec![listener("http", "")],
        now: started + RECONNECT_GRACE,
    }
}

/// One label per change. `awaited` means that the fleet is reported as having no proxy; `not …` is a retraction.
fn reported(changes: &[Change]) -> Vec<String> {
    let message = |change: &Change| match change {
        Change::Report(Report::FleetBind(_, _, BindOutcome::Bound)) => "bound".to_owned(),
        Change::Report(Report::FleetBind(_, _, BindOutcome::Failed { failure, message })) => {
            format!("{failure:?}: {message}")
        }
        Change::Report(Report::FleetAwaits(key, _)) if &*key.name != "web" => format!("{} pending", key.name),
        Change::Retract(ReportKey::FleetAwaits(key)) if &*key.name != "web" => {
            format!("{} not pending", key.name)
        }
        Change::Report(Report::FleetAwaits(..)) => "awaited".to_owned(),
        Change::Retract(ReportKey::FleetBind(..)) => "not bound".to_owned(),
        Change::Retract(ReportKey::FleetAwaits(..)) => "not awaited".to_owned(),
        other => panic!("{other:?}"),
    };
    changes.iter().map(message).collect()
}

const NO_CHANGES: [&str; 0] = [];

/// A new Gateway waits for its Envoys, and is bound when one of them ACKs its listener.
#[test]
fn a_listener_is_bound_when_an_envoy_has_it() {
    let mut fixture = fixture();
    assert_eq!(fixture.publish(1, "a"), ["awaited"]);
    assert_eq!(fixture.connect("one"), ["not awaited"]);
    assert_eq!(fixture.ack("one", "a"), ["bound"]);
    assert_eq!(fixture.connect("two"), NO_CHANGES);
    assert_eq!(fixture.disconnect("one"), ["not bound"]);
    assert_eq!(fixture.settle("two", 1), ["bound"]);
}

/// The previous version keeps serving during an update. A NACK of the update is reported separately.
#[test]
fn a_pending_update_keeps_the_listener_bound() {
    let mut fixture = fixture();
    fixture.publish(1, "a");
    fixture.connect("one");
    fixture.ack("one", "a");
    assert_eq!(fixture.publish(2, "b"), NO_CHANGES);
    assert_eq!(fixture.nack("one", "b", NackReason::Invalid, "no"), NO_CHANGES);
    assert_eq!(fixture.publish(3, "c"), NO_CHANGES);
    assert_eq!(fixture.ack("one", "c"), NO_CHANGES);
}

/// A listener is not bound if an Envoy rejects it and has no earlier version, even if another Envoy has it.
#[test]
fn a_nack_of_the_first_version_is_reported() {
    let mut fixture = fixture();
    fixture.publish(1, "a");
    fixture.connect("one");
    fixture.connect("two");
    fixture.ack("one", "a");
    assert_eq!(fixture.nack("two", "a", NackReason::Invalid, "no"), ["Refused: no"]);
    let message = "cannot bind '0.0.0.0:80': Permission denied";
    assert_eq!(
        fixture.nack("two", "a", NackReason::CannotBind, message),
        [format!("NotPermitted: {message}")]
    );
    assert_eq!(fixture.ack("two", "a"), ["bound"]);
}

/// An Envoy that reconnects to another controller is already in sync and ACKs nothing. It is not reported absent
/// meanwhile.
#[test]
fn a_proxy_that_reconnects_in_time_is_never_absent() {
    let mut fixture = fixture();
    fixture.now -= RECONNECT_GRACE;
    assert_eq!(fixture.connect("one"), NO_CHANGES);
    assert_eq!(fixture.publish(1, "a"), NO_CHANGES);
    assert_eq!(fixture.settle("one", 1), ["bound"]);
    // A new stream is open before the end of the old one is noticed.
    assert_eq!(fixture.connect("one"), NO_CHANGES);
    assert_eq!(fixture.disconnect("one"), NO_CHANGES);
    assert_eq!(fixture.disconnect("one"), NO_CHANGES);
    fixture.now = fixture.acks.next_deadline().unwrap();
    assert_eq!(reported(&fixture.acks.expire(fixture.now)), ["not bound", "awaited"]);
    assert_eq!(fixture.acks.next_deadline(), None);
}

/// The Envoys of a withdrawn fleet are still known when it is published again.
#[test]
fn a_withdrawn_fleet_can_be_published_again() {
    let mut fixture = fixture();
    fixture.publish(1, "a");
    fixture.connect("one");
    fixture.ack("one", "a");
    assert_eq!(reported(&fixture.acks.withdraw("edge/web")), ["not bound"]);
    assert_eq!(fixture.publish(2, "a"), ["bound"]);
}

/// A fleet whose proxy `old` is ready and has acknowledged the listener.
fn serving_fixture() -> Fixture {
    let mut fixture = fixture();
    fixture.publish(1, "a");
    fixture.connect("old");
    fixture.observe(None);
    assert_eq!(fixture.ack("old", "a"), ["bound"]);
    fixture
}

#[test]
fn a_replaced_gateway_waits_for_a_proxy_of_its_own() {
    let mut fixture = serving_fixture();
    assert_eq!(fixture.forget_owner(), ["not bound", "awaited"]);
    fixture.publish(2, "b");
    assert_eq!(fixture.ack("old", "b"), NO_CHANGES);
    assert_eq!(fixture.disconnect("old"), NO_CHANGES);

    assert_eq!(fixture.connect("new"), ["not awaited"]);
    assert_eq!(fixture.ack("new", "b"), ["bound"]);
}

#[test]
fn a_gateway_that_is_created_while_the_proxy_of_a_deleted_one_drains_is_not_bound() {
    let mut fixture = serving_fixture();
    fixture.acks.withdraw("edge/web");
    assert_eq!(fixture.forget_owner(), NO_CHANGES);

    assert_eq!(fixture.publish(2, "a"), ["awaited"]);
    assert_eq!(fixture.settle("old", 2), NO_CHANGES);
}

#[test]
fn a_replaced_gateway_is_bound_once_it_has_adopted_the_ready_pods() {
    let mut fixture = serving_fixture();
    fixture.forget_owner();
    assert_eq!(fixture.observe(None), ["not awaited", "bound"]);
}

#[test]
fn without_a_connection_a_port_is_bound_if_it_was_acknowledged_and_a_pod_is_ready() {
    let mut fixture = fixture();
    assert_eq!(fixture.observe(None), NO_CHANGES);
    assert_eq!(fixture.publish(1, "a"), NO_CHANGES);
    assert_eq!(fixture.ack_to_peer(), ["bound"]);
    assert_eq!(fixture.acks.next_deadline(), None);
    assert_eq!(fixture.observe(Some("no pod is ready")), ["not bound", "awaited"]);
    fixture.connect("one");
    fixture.ack("one", "a");
    assert_eq!(fixture.observe(Some("no pod of another revision is ready")), NO_CHANGES);
}

#[test]
fn a_proxy_that_loses_all_controllers_keeps_only_the_listeners_that_it_has() {
    let mut fixture = fixture();
    fixture.observe(None);
    fixture.publish(1, "a");
    fixture.connect("one");
    assert_eq!(fixture.settle("one", 1), ["bound"]);
    assert_eq!(fixture.disconnect("one"), NO_CHANGES);

    fixture.listeners.push(listener("shop", "shop.test"));
    assert_eq!(fixture.publish(2, "b"), ["web/shop pending"]);
    assert_eq!(fixture.connect("one"), NO_CHANGES);
    assert_eq!(fixture.ack("one", "b"), ["web/shop not pending"]);
}

/// Envoy's listener stays the same when only its route table gets another host.
#[test]
fn a_new_hostname_is_pending_until_a_proxy_of_any_controller_has_it() {
    let mut fixture = fixture();
    fixture.publish(1, "a");
    fixture.connect("one");
    fixture.settle("one", 1);

    fixture.listeners = vec![listener("http", "a.test")];
    assert_eq!(fixture.publish(2, "a"), ["web/http pending"]);
    assert_eq!(fixture.settle("one", 2), ["web/http not pending"]);
    fixture.listeners = vec![listener("http", "b.test")];
    assert_eq!(fixture.publish(3, "a"), ["web/http pending"]);
    assert_eq!(fixture.ack_to_peer(), ["web/http not pending"]);
}

#[test]
fn a_new_listener_is_pending_while_its_port_is_rejected() {
    let mut fixture = fixture();
    fixture.publish(1, "a");
    fixture.connect("one");
    fixture.settle("one", 1);
    fixture.listeners.push(listener("shop", "shop.test"));
    assert_eq!(fixture.publish(2, "b"), ["web/shop pending"]);
    assert_eq!(fixture.nack("one", "b", NackReason::Invalid, "no"), NO_CHANGES);
    assert_eq!(fixture.settle("one", 2), NO_CHANGES);
}

#[test]
fn after_a_release_without_records_ready_pods_have_only_the_listeners_of_the_first_model() {
    let mut fixture = fixture();
    fixture.acks.set_peers(PeerAcks { was_unrecorded: true, ..PeerAcks::default() }, fixture.now);
    assert_eq!(fixture.publish(1, "a"), ["awaited"]);
    assert_eq!(fixture.observe(None), ["not awaited", "bound"]);
    fixture.listeners.push(listener("shop", "shop.test"));
    assert_eq!(fixture.publish(2, "b"), ["web/shop pending"]);

    let summary = fixture.acks.summary(fixture.now + RECONNECT_GRACE).unwrap();
    assert_eq!(summary.listeners, [digest(&listener("http", ""))].into());
    assert_eq!(summary.overdue, 1);
}

#[test]
fn a_proxy_is_outdated_once_it_has_owed_a_reply_for_the_grace_period() {
    let mut fixture = fixture();
    let state = |fixture: &Fixture| fixture.acks.proxies(fixture.now)["edge/web"]["one"];
    fixture.publish(1, "a");
    fixture.connect("one");
    fixture.settle("one", 1);
    fixture.now += RECONNECT_GRACE;
    fixture.publish(2, "b");
    assert_eq!(state(&fixture), ProxyState::Current);
    fixture.now += RECONNECT_GRACE;
    fixture.publish(3, "c");
    assert_eq!(state(&fixture), ProxyState::Outdated);
    fixture.settle("one", 3);
    fixture.now += RECONNECT_GRACE;
    assert_eq!(state(&fixture), ProxyState::Current);
}

/// Controllers of different releases compare it.
#[test]
fn the_digest_of_a_listener_is_stable() {
    assert_eq!(serde_json::to_string(&digest(&listener("shop", "shop.test"))).unwrap(), "124743148684044");
}
