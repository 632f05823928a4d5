//! Failover between the priorities of a rule's backends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use portcullis_e2e::manifests;
use portcullis_testkit::wait_for;

use super::route_filters::{extension_ref, filter};
use super::{TO_SERVICE_B, TwoEndpoints, backend_policy, endpoint, health_check, response, spawn_backend};
use crate::parity::{ENGINES, ENVOY, Engines, NATIVE};

const NAMES: [&str; 3] = ["near", "far", "last"];

/// Serves a rule with a Service for each of [`NAMES`] in order of priority, though not in that order, and a policy.
fn start(ports: [u16; 3], policy: &str) -> Option<Engines> {
    let mut objects = backend_policy("HTTPRoute", "r", policy);
    let mut references = Vec::new();
    for ((name, port), priority) in NAMES.into_iter().zip(ports).zip([0, 5, 128]).rev() {
        objects += &(manifests::service(name, port) + &filter(name, &format!("backendPriority: {priority}")));
        references.push(format!("{{name: {name}, port: 80, filters: [{}]}}", extension_ref(name)));
    }
    Engines::with_rules(&format!("{{backendRefs: [{}]}}", references.join(", ")), &objects)
}

#[test]
fn requests_go_to_the_highest_priority_that_is_healthy() {
    let health = NAMES.map(|_| Arc::new(AtomicBool::new(true)));
    let ports = std::array::from_fn(|index| endpoint(NAMES[index], Arc::clone(&health[index])));
    let Some(engines) = start(ports, &health_check("100ms", 1)) else { return };
    for (healthy, expected) in [
        ([true, true, true], "near"),
        ([false, true, true], "far"),
        ([false, false, true], "last"),
        ([true, false, true], "near"),
    ] {
        health.iter().zip(healthy).for_each(|(flag, value)| flag.store(value, Ordering::Relaxed));
        for engine in ENGINES {
            wait_for(&format!("{engine} uses {expected}"), || engines.bodies(engine, "") == [expected]);
        }
    }
}

#[test]
fn retries_move_through_the_priorities_in_order() {
    // `/NAME` succeeds only at that backend.
    let ports = NAMES.map(|name| {
        spawn_backend(move |head| {
            response(if head.starts_with(&format!("GET /{name} ")) { 200 } else { 503 }, "", name)
        })
    });
    let retry = "retry: {numRetries: 2, numAttemptsPerPriority: 1, perRetry: {backOff: {baseInterval: 1ms}}}";
    let Some(engines) = start(ports, retry) else { return };
    for engine in ENGINES {
        for (target, expected) in [("near", (200, "near")), ("far", (200, "far")), ("none", (503, "last"))] {
            let response = engines.request(engine, &format!("GET /{target}"), "");
            assert_eq!((response.status, &*response.text()), expected, "{engine} {target}");
        }
    }
}

/// Envoy ignores the field, with a warning.
#[test]
fn natively_requests_can_fail_in_panic_mode() {
    let endpoints = TwoEndpoints::start();
    endpoints.set_second_healthy(false);
    let policy = health_check("100ms", 1)
        .replace("panicThreshold: 0", "panicThreshold: 60")
        .replace("RoundRobin", "RoundRobin, zoneAware: {preferLocal: {failTrafficOnPanic: true}}");
    let manifests = backend_policy("HTTPRoute", "r", &policy) + &endpoints.manifests;
    let Some(engines) = Engines::with_rules(&format!("{{{TO_SERVICE_B}}}"), &manifests) else { return };
    let statuses = |engine| [(); 4].map(|()| engines.request(engine, "GET /", "").status);
    wait_for("requests fail", || statuses(NATIVE) == [503; 4]);
    assert_eq!(statuses(ENVOY), [200; 4]);
    endpoints.set_second_healthy(true);
    wait_for("requests succeed", || statuses(NATIVE) == [200; 4]);
}
