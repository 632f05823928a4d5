//! API key authentication.

use portcullis_e2e::manifests::{route, secret, secured_route};
use portcullis_e2e::{Case, Engines};

use super::assert_not_disclosed;

const ANN: &str = "ann-5f1c0e";
const BOB: &str = "bob+77a2/d9";

/// `apiKeyAuth` with the Secrets `keys` and `more`.
fn api_key_auth(sources: &str, fields: &str) -> String {
    format!(
        "apiKeyAuth: {{credentialRefs: [{{name: keys}}, {{name: more}}], extractFrom: [{sources}], {fields}}}"
    )
}

fn manifests() -> String {
    let all = "{headers: [X-Key, authorization]}, {params: [key]}, {cookies: [key]}";
    let repeated = "apiKeyAuth: {credentialRefs: [{name: repeated}], extractFrom: [{headers: [x-key]}]}";
    [
        secured_route("all", &api_key_auth(all, "forwardClientIDHeader: x-client")),
        secured_route(
            "clean",
            &api_key_auth("{headers: [x-key]}, {params: [key, '\"\\']}", "sanitize: true"),
        ),
        secured_route("cookie", &api_key_auth(all, "sanitize: true, forwardClientIDHeader: x-key")),
        secured_route("repeated", repeated),
        route("open", ""),
        secret("keys", &[("ann", ANN)]),
        secret("more", &[("ann", "overridden"), ("bob", BOB)]),
        secret("repeated", &[("ann", ANN), ("eve", ANN)]),
    ]
    .concat()
}

#[test]
fn the_first_source_with_a_value_must_hold_a_key() {
    let Some(engines) = Engines::start(&manifests()) else { return };
    let with_key = |name, path: &str, key| Case::get(name, path).header("x-key", key);
    engines.check(&[
        with_key("the client is named, and the key kept", "/all", ANN)
            .header("x-client", "root")
            .header("x_client", "root")
            .backend_header("x-client", "ann")
            .no_backend_header("x_client")
            .backend_header("x-key", ANN),
        Case::get("Bearer is stripped", "/all")
            .header("authorization", &format!("Bearer {BOB}"))
            .backend_header("x-client", "bob"),
        Case::get("a parameter is decoded", "/all?key=bob+77a2%2Fd9").backend_header("x-client", "bob"),
        Case::get("a cookie", "/all")
            .header("cookie", &format!("a=1; key={ANN}"))
            .backend_header("x-client", "ann"),
        with_key("an empty source is skipped", &format!("/all?key={ANN}"), ""),
        with_key("a wrong one is not", &format!("/all?key={ANN}"), "wrong").status(401),
        Case::get("no key", "/all").status(401).response_body("Client authentication failed."),
        with_key("a client's key in a later Secret", "/all", "overridden").status(401),
        with_key("a prefix of a key", "/all", "ann-").status(401),
        with_key("sanitize removes every source", "/clean?z=%26%20&%6bey=other&a", ANN)
            .no_backend_header("x-key")
            .backend_target("/clean?z=%26%20&a"),
        Case::get("and only the key's cookie", "/cookie")
            .header("cookie", &format!("a=1; key={ANN}"))
            .header("cookie", "key=other; b=2")
            .backend_header("cookie", "a=1; b=2"),
        with_key("the client's ID may replace the key", "/cookie", ANN).backend_header("x-key", "ann"),
        with_key("a key of two clients closes the route", "/repeated", ANN).status(500),
        Case::get("other routes are open", "/open").backend("app"),
    ]);
    assert_not_disclosed(&engines, &[ANN, BOB]);

    engines.replace_in_manifests(BOB, "rotated");
    engines.eventually(&with_key("a rotated key is revoked", "/all", BOB).status(401));
}
