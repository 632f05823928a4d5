//! What a proxy fails to read or write, it tries again without a new configuration. It also logs certificates by itself.

use std::fs;
use std::time::Duration;

use portcullis_ads::ResourceCache;
use portcullis_e2e::{Backend, manifests, ports};
use portcullis_testkit::wait_for;

use super::controller::Controller;
use super::home::ProxyFiles;
use super::{FLEET, new_ca, responding_backend, site};
use crate::certificate_expiry::expiring_site;
use crate::io_retries::{Exhaustion, wait_for_failures};

#[test]
fn an_update_during_descriptor_exhaustion_is_saved_and_its_health_checks_start_afterwards() {
    let ca = new_ca();
    let port = ports::free();
    let backend = Backend::named("one");
    let files = ProxyFiles::of(&ca, FLEET);
    let mut controller = Controller::start(&ca);
    controller.publish(FLEET, &site(port, &backend));
    let mut proxy = files.start(controller.address);
    proxy.wait_until_ready();

    let exhaustion = Exhaustion::of(&proxy);
    let check = manifests::policy(
        "BackendTrafficPolicy",
        "HTTPRoute",
        "r",
        "healthCheck: {active: {type: TCP, tcp: {}}}",
    );
    let published = controller.publish(FLEET, &(site(port, &backend) + &check));
    let actions = ["save the configuration", "start the health checker", "load the xDS certificates"];
    for action in actions {
        wait_for(action, || files.log().contains(&format!("WARN cannot {action}")));
    }
    drop(exhaustion);
    for action in actions {
        wait_for(action, || files.log().contains(&format!("INFO can {action} again")));
    }
    wait_for_failures(&proxy, &[]);
    let saved = ResourceCache::from_file(&fs::read(files.cache()).unwrap(), FLEET).unwrap();
    assert_eq!(saved.versions(), published);
}

#[test]
fn a_saved_configuration_is_served_once_it_can_be_read() {
    let ca = new_ca();
    let port = ports::free();
    let backend = Backend::named("one");
    let files = ProxyFiles::of(&ca, FLEET);
    let mut controller = Controller::start(&ca);
    let address = controller.address;
    controller.publish(FLEET, &site(port, &backend));
    let mut proxy = files.start(address);
    proxy.wait_until_ready();
    wait_for("the configuration is saved", || files.cache().exists());
    proxy.terminate();
    assert_eq!(proxy.wait(), Some(0));
    controller.kill();

    // The link leads to a directory at first.
    let saved = files.cache().with_extension("saved");
    let link = files.cache().with_extension("link");
    fs::rename(files.cache(), &saved).unwrap();
    std::os::unix::fs::symlink(".", files.cache()).unwrap();
    let mut proxy = files.start(address);
    wait_for_failures(&proxy, &["read_saved_configuration"]);
    std::os::unix::fs::symlink(&saved, &link).unwrap();
    fs::rename(&link, files.cache()).unwrap();
    proxy.wait_until_ready();
    assert_eq!(responding_backend(port).as_deref(), Some("one"));
    wait_for_failures(&proxy, &[]);
}

#[test]
fn a_proxy_warns_of_a_certificate_that_expires_soon() {
    let ca = new_ca();
    let files = ProxyFiles::of(&ca, FLEET);
    let mut controller = Controller::start(&ca);
    controller.publish(FLEET, &expiring_site(ports::free(), Duration::from_secs(3600)));
    let _proxy = files.start(controller.address);
    wait_for("the warning", || files.log().contains("renew it object=Secret/default/cert code=\"PC0711\""));
}
