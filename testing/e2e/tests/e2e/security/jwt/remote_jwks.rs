//! Remote key sets: when they are fetched, rotation, and outages.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;

use portcullis_e2e::{Case, Engine, Engines, echo, manifests};
use portcullis_testkit::jwt::{Algorithm, JwksServer, SigningKey, jwks};
use portcullis_testkit::wait_for;
use serde_json::json;

use super::{NO_MATCHING_KEY, bearer, route};

fn remote(server: &JwksServer, fields: &str) -> String {
    format!("{{name: p, remoteJWKS: {{uri: '{}', {fields}}}}}", server.uri())
}

fn key(id: &str) -> SigningKey {
    SigningKey::generate(Algorithm::EdDsa, id)
}

/// A request with a token that no cache has seen. Its name makes it unique.
fn signed_by(key: &SigningKey, name: &str, target: &str) -> Case {
    bearer(name, target, &key.sign(&json!({"jti": name})))
}

/// Starts one engine, so that its fetches can be counted.
fn start(engine: Engine, yaml: &str) -> Option<Engines> {
    let manifests = |_, port| manifests::http_gateway(port) + &echo::service("app") + yaml;
    Engines::start_each(&[engine], |_| Vec::new(), manifests)
}

#[test]
fn keys_are_fetched_ahead_and_again_for_an_unknown_key_at_a_bounded_rate() {
    for engine in Engine::ALL {
        let [old, new, unknown] = ["old", "new", "unknown"].map(key);
        let server = JwksServer::start(&jwks(&[&old]));
        let settings = format!("jwt: {{providers: [{}]}}", remote(&server, ""));
        let routes = ["a", "b", "c"].map(|name| manifests::route(name, "")).concat();
        let yaml = routes + &manifests::policy("SecurityPolicy", "Gateway", "web", &settings);
        let Some(engines) = start(engine, &yaml) else { return };
        wait_for("a fetch without a request", || server.fetches() > 0);
        engines.check(&["/a", "/b", "/c"].map(|target| signed_by(&old, "the first key", target)));
        let before = server.fetches();
        assert!(engine == Engine::Envoy || before == 1, "{before} fetches for three rules");

        server.publish(&jwks(&[&old, &new]));
        engines.check(&[signed_by(&new, "a new key works at once", "/a")]);
        let rejected = signed_by(&unknown, "an unknown key", "/b").status(401).response_body(NO_MATCHING_KEY);
        (0..5).for_each(|_| engines.check(std::slice::from_ref(&rejected)));
        assert_eq!(server.fetches(), before + 1, "{engine:?}");
    }
}

#[test]
fn keys_are_refreshed_and_the_last_good_ones_outlast_an_outage() {
    let [old, new] = ["old", "new"].map(key);
    let [rotating, failing, garbled] = [(); 3].map(|()| JwksServer::start(&jwks(&[&old])));
    let [down, silent] = [(); 2].map(|()| JwksServer::start(""));
    down.fail();
    silent.hang();
    let every_second = "cacheDuration: 1s";
    let yaml = [
        route("rotating", &remote(&rotating, every_second), ""),
        route("failing", &remote(&failing, every_second), ""),
        route("garbled", &remote(&garbled, every_second), ""),
        route("down", &remote(&down, every_second), ""),
        route("silent", &remote(&silent, "backendSettings: {timeout: {http: {requestTimeout: 200ms}}}"), ""),
        manifests::route("public", ""),
    ];
    let Some(engines) = Engines::start(&yaml.concat()) else { return };
    let unavailable = |target| {
        signed_by(&old, "no keys yet", target).status(401).response_body("Jwks remote fetch is failed")
    };
    engines.check(&[unavailable("/down"), unavailable("/silent"), Case::get("other routes work", "/public")]);
    engines.check(&["/rotating", "/failing", "/garbled"].map(|target| signed_by(&old, "before", target)));

    rotating.publish(&jwks(&[&new]));
    failing.fail();
    garbled.publish(r#"{"keys": []}"#);
    down.publish(&jwks(&[&old]));
    // Twice for each engine, so that each has seen a failure to its end.
    let (failed, garbage) = (failing.fetches() + 4, garbled.fetches() + 4);
    wait_for("failed fetches", || failing.fetches() >= failed && garbled.fetches() >= garbage);
    engines.eventually(&signed_by(&new, "the new key", "/rotating"));
    engines.eventually(&signed_by(&old, "recovery", "/down"));
    engines.check(&[
        signed_by(&old, "the last good keys", "/failing"),
        signed_by(&old, "the last good keys", "/garbled"),
        signed_by(&old, "a withdrawn key", "/rotating").status(401),
        signed_by(&old, "before", "/rotating").only(Engine::Native).status(401), // it was cached
    ]);
    assert_eq!(
        engines.log(Engine::Native).matches("cause=\"status 503\"").count(),
        2,
        "one line for each outage"
    );
}

#[test]
fn a_fetch_goes_to_the_backend_with_the_uris_host_and_is_retried() {
    for engine in Engine::ALL {
        let key = key("k");
        let (document, (requests, received)) = (jwks(&[&key]), mpsc::channel());
        let has_failed = AtomicBool::new(false);
        let port = echo::spawn(move |request| {
            let _ = requests.send(format!("{} {}", request.header("host").unwrap(), request.target));
            let is_retry = has_failed.swap(true, Ordering::Relaxed);
            echo::response(if is_retry { 200 } else { 502 }, "", &document)
        });
        let provider = "{name: p, remoteJWKS: {uri: 'http://idp.test/keys?v=1', failedRefetchDuration: 1h, \
            backendRefs: [{name: idp, port: 80}], backendSettings: {retry: {retryOn: {triggers: [5xx]}}}}}";
        let Some(engines) = start(engine, &(route("a", provider, "") + &manifests::service("idp", port)))
        else {
            return;
        };
        for _ in 0..2 {
            assert_eq!(wait_for("a fetch", || received.try_recv().ok()), "idp.test /keys?v=1");
        }
        engines.check(&[signed_by(&key, "after the retry", "/a")]);
    }
}

#[test]
fn native_workers_share_one_fetch_and_keep_its_keys_through_a_reload() {
    let key = key("k");
    let server = JwksServer::start(&jwks(&[&key]));
    let yaml = route("a", &remote(&server, "cacheDuration: 1h"), "")
        + &route("b", &remote(&server, "cacheDuration: 1h"), "");
    let manifests = |_, port| manifests::http_gateway(port) + &echo::service("app") + &yaml;
    let engines = Engines::start_each(&[Engine::Native], |_| vec!["--workers", "3"], manifests).unwrap();
    (0..6).for_each(|_| engines.check(&["/a", "/b"].map(|target| signed_by(&key, "any worker", target))));
    assert_eq!(server.fetches(), 1);

    server.fail();
    engines.replace_in_manifests("cacheDuration: 1h", "cacheDuration: 2h");
    wait_for("a fetch on the new schedule", || server.fetches() > 1);
    engines.check(&[signed_by(&key, "after the reload", "/a")]);
}
