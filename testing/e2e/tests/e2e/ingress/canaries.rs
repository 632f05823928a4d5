//! Canaries, and the sessions and hashes that keep a client on one endpoint.

use std::collections::BTreeSet;

use portcullis_e2e::manifests::{ingress, service};
use portcullis_e2e::{Case, Engine, Engines, echo};

use super::{get, start};

const CANARY: (&str, &str) = ("canary", "true");

/// The backends that serve a request when it is repeated.
fn backends(engines: &Engines, engine: Engine, case: &Case) -> BTreeSet<String> {
    let backend = |_| engines.send(engine, case).header(echo::BACKEND_HEADER).unwrap().to_owned();
    (0..40).map(backend).collect()
}

#[test]
fn a_session_stays_on_its_side_whatever_the_weight_and_the_header() {
    let canary = [CANARY, ("canary-weight", "50"), ("canary-by-header", "x-canary")];
    let objects = [
        ingress("a", &[("affinity", "cookie"), ("session-cookie-samesite", "Lax")], &["Prefix a.test/ one"]),
        ingress("b", &canary, &["ImplementationSpecific a.test/ two"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    for engine in Engine::ALL {
        let mut sides = BTreeSet::new();
        for _ in 0..40 {
            let first = engines.send(engine, &get("no session", "a.test/"));
            let side = first.header(echo::BACKEND_HEADER).unwrap().to_owned();
            if !sides.insert(side.clone()) {
                continue;
            }
            let attributes: Vec<&str> = first.header("set-cookie").unwrap().split("; ").collect();
            assert!(attributes.contains(&"SameSite=Lax"), "{engine:?}: {attributes:?}");
            for switch in ["always", "never", "other"] {
                let case =
                    get("a session", "a.test/").header("cookie", attributes[0]).header("x-canary", switch);
                assert_eq!(backends(&engines, engine, &case), BTreeSet::from([side.clone()]), "{engine:?}");
            }
        }
        assert_eq!(Vec::from_iter(sides), ["one", "two"], "{engine:?}");
    }
}

#[test]
fn a_total_weight_below_100_counts_as_100() {
    let canary = [CANARY, ("canary-weight", "50"), ("canary-weight-total", "50")];
    let objects =
        [ingress("a", &[], &["Prefix a.test/ one"]), ingress("b", &canary, &["Prefix a.test/ two"])];
    let Some(engines) = start(&[], &objects) else { return };
    for engine in Engine::ALL {
        assert_eq!(Vec::from_iter(backends(&engines, engine, &get("half", "a.test/"))), ["one", "two"]);
    }
}

#[test]
fn a_canary_without_endpoints_gets_no_requests() {
    let objects = [
        service("empty", 1).replace(r#"[{addresses: ["127.0.0.1"]}]"#, "[]"),
        ingress("a", &[], &["Prefix a.test/ one"]),
        ingress(
            "b",
            &[CANARY, ("canary-weight", "100"), ("canary-by-header", "x-canary")],
            &["Prefix a.test/ empty"],
        ),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("by weight", "a.test/").backend("one"),
        get("by header", "a.test/").header("x-canary", "always").backend("one"),
    ]);
}

#[test]
fn the_ingresses_of_a_host_share_the_affinity_and_the_hash_of_a_service() {
    let second = |service: &str| {
        let name = format!("second-{service}");
        echo::service(&name).replace(&format!("service-name: {name}"), &format!("service-name: {service}"))
    };
    let objects = [
        second("one") + &second("two"),
        ingress("a", &[("affinity", "cookie")], &["Prefix a.test/ one"]),
        ingress("b", &[("upstream-hash-by", "$http_x_user")], &["Prefix a.test/hash two"]),
        ingress("c", &[], &["Prefix a.test/ws one", "Prefix a.test/also two"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    for engine in Engine::ALL {
        let first = engines.send(engine, &get("no session", "a.test/"));
        let cookie = first.header("set-cookie").unwrap().split(';').next().unwrap();
        for (paths, name, value) in [(["/", "/ws"], "cookie", cookie), (["/hash", "/also"], "x-user", "ann")]
        {
            let [own, shared] = paths.map(|path| {
                backends(&engines, engine, &get("sticky", &format!("a.test{path}")).header(name, value))
            });
            assert_eq!((own.len(), &own), (1, &shared), "{engine:?}: {paths:?}");
        }
    }
}
