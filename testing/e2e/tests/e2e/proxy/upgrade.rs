//! The proxies of earlier releases under the current xDS server, and their state directories.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use portcullis_ads::ResourceCache;
use portcullis_e2e::{Backend, echo, http, manifests, ports, program};
use portcullis_testkit::wait_for;
use portcullis_workspace::releases;

use super::{Controller, FLEET, ProxyFiles, new_ca, responding_backend, site};

/// Pairs the binaries of all releases, and then the current one, with their results. A new release must be given one.
fn with_each_binary<T>(expected: [T; releases::ALL.len() + 1]) -> impl Iterator<Item = (PathBuf, T)> {
    let released = releases::ALL.map(program::released);
    released.into_iter().chain([program::binary().to_owned()]).zip(expected)
}

#[test]
#[ignore = "needs the binaries of earlier releases"]
fn a_released_proxy_follows_the_controller_and_its_successor_starts_from_its_state() {
    for commit in releases::ALL {
        let (ca, port) = (new_ca(), ports::free());
        let (one, two) = (Backend::named("one"), Backend::named("two"));
        let (files, mut controller) = (ProxyFiles::of(&ca, FLEET), Controller::start(&ca));
        controller.publish(FLEET, &site(port, &one));
        let mut proxy = files.start_binary(&program::released(commit), controller.address);
        proxy.wait_until_ready();
        assert_eq!(responding_backend(port).as_deref(), Some("one"), "{commit}");
        let published = controller.publish(FLEET, &site(port, &two));
        wait_for("the change is served", || responding_backend(port).filter(|name| name == "two"));
        wait_for("the change is saved", || {
            let saved = ResourceCache::from_file(&fs::read(files.cache()).ok()?, FLEET).ok()?;
            (saved.versions() == published).then_some(())
        });
        let address = controller.address;
        controller.kill();
        proxy.terminate();
        assert_eq!(proxy.wait(), Some(0), "{commit}");

        let mut successor = files.start(address);
        successor.wait_until_ready();
        assert_eq!(responding_backend(port).as_deref(), Some("two"), "{commit}");
        let mut controller = Controller::start_at(address, &ca);
        controller.publish(FLEET, &site(port, &one));
        wait_for("it follows the controller", || responding_backend(port).filter(|name| name == "one"));
    }
}

/// The paths are served unprotected at first, so that keeping the previous rules would show.
#[test]
#[ignore = "needs the binaries of earlier releases"]
fn a_protection_that_a_released_proxy_lacks_gives_500() {
    let enforced = [200, 403, 403];
    let expected = [[200, 500, 500], [200, 403, 500], enforced, enforced, enforced, enforced];
    for (program, expected) in with_each_binary(expected) {
        let (ca, port, backend) = (new_ca(), ports::free(), Backend::named("app"));
        let (files, mut controller) = (ProxyFiles::of(&ca, FLEET), Controller::start(&ca));
        let open = manifests::http_gateway(port)
            + &manifests::service("app", backend.address.port())
            + &manifests::route_with_rules("all", "{backendRefs: [{name: app, port: 80}]}")
            + &manifests::route("policy", "");
        let statuses = || {
            [("a.test", "/"), ("a.test", "/policy"), ("ingress.test", "/admin")]
                .map(|(host, path)| http::get((Ipv4Addr::LOCALHOST, port).into(), host, path).unwrap().status)
        };
        controller.publish(FLEET, &open);
        let mut proxy = files.start_binary(&program, controller.address);
        proxy.wait_until_ready();
        assert_eq!(statuses(), [200; 3], "{program:?}");

        let protected =
            open + &manifests::policy(
                "SecurityPolicy",
                "HTTPRoute",
                "policy",
                "authorization: {defaultAction: Deny}",
            ) + &manifests::ingress_class(&[])
                + &manifests::ingress(
                    "i",
                    &[("allowlist-source-range", "10.0.0.0/8")],
                    &["Prefix ingress.test/admin app"],
                );
        controller.publish(FLEET, &protected);
        wait_for("the protections apply", || statuses().iter().skip(1).all(|status| *status != 200));
        assert_eq!(statuses(), expected, "{program:?}");
    }
}

/// A proxy before 0.3.0 would copy every header of the service's response. The path is open at first, so that keeping its rule would show.
#[test]
#[ignore = "needs the binaries of earlier releases"]
fn an_empty_list_of_response_headers_gives_500_on_a_released_proxy() {
    for (program, expected) in with_each_binary([500, 500, 500, 401, 401, 401]) {
        let (ca, port, backend) = (new_ca(), ports::free(), Backend::named("app"));
        let (files, mut controller) = (ProxyFiles::of(&ca, FLEET), Controller::start(&ca));
        let others = manifests::http_gateway(port)
            + &manifests::service("app", backend.address.port())
            + &manifests::service("auth", echo::spawn(|_| echo::response(401, "", "")));
        let filtered = |http: &str| {
            let auth = format!("{{protocol: HTTP, backendRef: {{name: auth, port: 80}}, http: {{{http}}}}}");
            format!("filters: [{{type: ExternalAuth, externalAuth: {auth}}}]")
        };
        let listed = manifests::route("listed", &filtered("allowedResponseHeaders: [x-user]"));
        let status = |path| http::get((Ipv4Addr::LOCALHOST, port).into(), "a.test", path).unwrap().status;
        controller.publish(FLEET, &format!("{others}{listed}{}", manifests::route("empty", "")));
        let mut proxy = files.start_binary(&program, controller.address);
        proxy.wait_until_ready();
        assert_eq!(["/listed", "/empty"].map(status), [401, 200], "{program:?}");

        controller.publish(FLEET, &format!("{others}{listed}{}", manifests::route("empty", &filtered(""))));
        wait_for("the filter applies", || status("/empty") != 200);
        assert_eq!(["/listed", "/empty"].map(status), [401, expected], "{program:?}");
    }
}
