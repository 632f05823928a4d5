//! `portcullis proxy`: it serves what a controller gives, and goes on when that is gone.

mod controller;
mod home;

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::time::SystemTime;

use portcullis_e2e::{Backend, Portcullis, http, manifests, ports};
use portcullis_fleet::authority::Authority;
use portcullis_testkit::wait_for;
use portcullis_xds::{Event, Held, RefusalReason, ResourceType};

use controller::Controller;
use home::Home;

/// Whose proxies are tested.
const FLEET: &str = "default/web";

fn authority() -> Authority {
    Authority::new(SystemTime::now()).unwrap()
}

/// A Gateway at a port, and the route to a backend.
fn site(port: u16, backend: &Backend) -> String {
    manifests::http(port) + &manifests::service("a", backend.address.port())
}

/// Who answers at a port.
fn ask(port: u16) -> Option<String> {
    let answer = http::get(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), "any.test", "/").ok()?;
    (answer.status == 200).then(|| answer.text())
}

fn readiness(proxy: &Portcullis) -> Option<u16> {
    proxy.admin_get("/readyz").map(|answer| answer.status)
}

/// It is not ready before its first configuration; serves the newest; goes on without the controller, whatever becomes of
/// itself; and takes what a controller has that comes later.
#[test]
fn a_proxy_serves_what_a_controller_gives_and_serves_on_without_it() {
    let (authority, port) = (authority(), ports::free());
    let (one, two) = (Backend::named("one"), Backend::named("two"));
    let home = Home::of(&authority, FLEET);
    let mut controller = Controller::start(&authority);
    let mut proxy = home.start(controller.address);
    controller.hear(|event| matches!(event, Event::Connected { .. }).then_some(()));
    assert_eq!(readiness(&proxy), Some(503));
    assert_eq!(proxy.admin_get("/livez").map(|answer| answer.status), Some(200));
    controller.publish(FLEET, &site(port, &one));
    proxy.wait_until_ready();
    assert_eq!(ask(port).as_deref(), Some("one"));
    let published = controller.publish(FLEET, &site(port, &two));
    wait_for("the change is served", || ask(port).filter(|who| who == "two"));
    wait_for("the change is kept", || {
        let kept = Held::from_file(&fs::read(home.cache()).ok()?, FLEET).ok()?;
        (kept.versions() == published).then_some(())
    });
    assert_eq!(fs::metadata(home.cache()).unwrap().permissions().mode() & 0o777, 0o600);

    let address = controller.address;
    controller.kill();
    assert_eq!(ask(port).as_deref(), Some("two"));
    drop(proxy); // killed, and started while nobody is there to ask
    let mut proxy = home.start(address);
    proxy.wait_until_ready();
    assert_eq!(ask(port).as_deref(), Some("two"));

    let mut controller = Controller::start_at(address, &authority);
    controller.publish(FLEET, &site(port, &one));
    wait_for("what has changed since is served", || ask(port).filter(|who| who == "one"));
    proxy.terminate();
    assert_eq!(proxy.wait(), Some(0));
}

/// A file that was damaged says nothing, and that it is; the proxy waits for a controller.
#[test]
fn a_damaged_file_is_a_line_of_the_log_and_no_outage() {
    let (authority, port, backend) = (authority(), ports::free(), Backend::named("one"));
    let home = Home::of(&authority, FLEET);
    let mut controller = Controller::start(&authority);
    controller.publish(FLEET, &site(port, &backend));
    let mut proxy = home.start(controller.address);
    proxy.wait_until_ready();
    proxy.terminate();
    assert_eq!(proxy.wait(), Some(0));
    let address = controller.address;
    controller.kill();
    let mut kept = fs::read(home.cache()).unwrap();
    let middle = kept.len() / 2;
    kept[middle] ^= 1;
    fs::write(home.cache(), kept).unwrap();

    let mut proxy = home.start(address);
    let line = "the configuration of before is of no use: it is damaged; a controller has to give it";
    wait_for("it says so", || home.log().contains(line).then_some(()));
    wait_for("it lives", || readiness(&proxy).filter(|status| *status == 503));
    let mut controller = Controller::start_at(address, &authority);
    controller.publish(FLEET, &site(port, &backend));
    proxy.wait_until_ready();
    assert_eq!(ask(port).as_deref(), Some("one"));
}

/// A proxy gets what is its own fleet's, and from a controller alone.
#[test]
fn nobody_is_trusted_for_what_they_are_not() {
    let (authority, port, backend) = (authority(), ports::free(), Backend::named("one"));
    let mut controller = Controller::start(&authority);
    controller.publish(FLEET, &site(port, &backend));

    // Its certificate is another fleet's.
    let stranger = Home::of(&authority, FLEET);
    stranger.certify(&authority.for_fleet("default/other", None, SystemTime::now()).unwrap());
    let proxy = stranger.start(controller.address);
    let line = "the controller refuses this proxy: this certificate does not speak for node";
    wait_for("it is told", || stranger.log().contains(line).then_some(()));
    assert_eq!(readiness(&proxy), Some(503));
    // The right one takes the place of the wrong one without a restart.
    stranger.certify(&authority.for_fleet(FLEET, None, SystemTime::now()).unwrap());
    wait_for("it is served", || ask(port).filter(|who| who == "one"));
    drop(proxy);

    // Nobody vouches for its certificate.
    let unknown = Home::of(&self::authority(), FLEET);
    unknown.trust(&authority);
    let proxy = unknown.start(controller.address);
    let first_try =
        |log: String| Some(log.split_once("no controller is reached: ")?.1.split_once(';')?.0.to_owned());
    let why = wait_for("nobody vouches for it", || first_try(unknown.log()));
    assert!(why.starts_with("the TLS handshake fails: received fatal alert"), "{why}");
    assert_eq!(readiness(&proxy), Some(503));
    drop(proxy);

    // Who answers is no controller, though of the same authority.
    let own = authority.for_fleet(FLEET, None, SystemTime::now()).unwrap();
    let mut impostor = Controller::start_as(&own, &authority);
    impostor.publish(FLEET, &site(port, &backend));
    let home = Home::of(&authority, FLEET);
    let proxy = home.start(impostor.address);
    wait_for("it is refused", || home.log().contains("the TLS handshake fails").then_some(()));
    assert_eq!(readiness(&proxy), Some(503));
}

/// What cannot be bound is refused, with the cause, and tried again; the rest is served.
#[test]
fn what_cannot_be_bound_is_refused_alone_until_it_can_be() {
    let (authority, port, backend) = (authority(), ports::free(), Backend::named("one"));
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let other = taken.local_addr().unwrap().port();
    let home = Home::of(&authority, FLEET);
    let mut controller = Controller::start(&authority);
    let listeners =
        format!("{{name: a, protocol: HTTP, port: {port}}}, {{name: b, protocol: HTTP, port: {other}}}");
    let site =
        manifests::gateway(&listeners) + manifests::ROUTE + &manifests::service("a", backend.address.port());
    controller.publish(FLEET, &site);
    let mut proxy = home.start(controller.address);
    proxy.wait_until_ready();
    assert_eq!(ask(port).as_deref(), Some("one"));
    let name = format!("127.0.0.1:{other}/tcp");
    let (reason, words) = controller.hear(|event| match event {
        Event::Refused { kind: ResourceType::NativePort, resource, reason, message, .. } => {
            (*resource.name == *name).then(|| (*reason, message.to_string()))
        }
        _ => None,
    });
    assert_eq!(reason, RefusalReason::CannotBind);
    assert_eq!(words, format!("cannot bind {name}: Address already in use"));
    drop(taken);
    controller.hear(|event| match event {
        Event::Applied { kind: ResourceType::NativePort, resources, .. } => {
            resources.iter().any(|resource| *resource.name == *name).then_some(())
        }
        _ => None,
    });
    assert_eq!(ask(other).as_deref(), Some("one"));
}
