//! A class with Envoy Gateway's `controllerName` has Envoy Gateway's meaning. Our own classes do not.

use portcullis_e2e::manifests::{policy, route};
use portcullis_e2e::{Case, Engine, Engines};

const FILTERS: &str = "filters: [\
    {type: RequestHeaderModifier, requestHeaderModifier: {set: [\
        {name: x-real-ip, value: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%'}, {name: x-copy, value: '%REQ(x-source)%'}, \
        {name: x-secret, value: '%ENVIRONMENT(PATH)%'}, {name: x-text, value: 'caf%C3%A9'}, \
        {name: x-subject, value: '%DOWNSTREAM_PEER_SUBJECT%'}]}}, \
    {type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: x-from, value: '%RESP(x-backend)% for %REQ(:method)%'}]}}]";

#[test]
fn operators_and_path_defaults_follow_the_controller_name() {
    let yaml = route("a", FILTERS) + &policy("ClientTrafficPolicy", "Gateway", "web", "http1: {}");
    let Some(engines) = Engines::start(&yaml) else { return };
    let unchanged = Case::get("paths are kept", "/a//b%2Fc").backend_target("/a//b%2Fc");
    engines.check(&[unchanged.clone().backend_header("x-copy", "%REQ(x-source)%")]);
    engines.wait_for_log(Engine::Native, "the value of header x-real-ip is sent as text");

    engines.replace_in_manifests(
        "portcullis.dev/gateway-controller",
        "gateway.envoyproxy.io/gatewayclass-controller",
    );
    engines.eventually(
        &Case::get("slashes are merged", "/a//b")
            .backend_target("/a/b")
            .backend_header("x-real-ip", "127.0.0.1"),
    );
    engines.check(&[
        Case::get("an escaped slash is redirected", "/a/b%2Fc")
            .status(307)
            .response_header("location", "/a/b/c"),
        Case::get("headers", "/a")
            .header("x-source", "s")
            .backend_header("x-copy", "s")
            .response_header("x-from", "app for GET"),
        Case::get("an empty value changes nothing", "/a")
            .header("x-copy", "own")
            .backend_header("x-copy", "own"),
        Case::get("the rest is text", "/a")
            .backend_header("x-secret", "%ENVIRONMENT(PATH)%")
            .backend_header("x-text", "caf%C3%A9"),
        Case::get("a client cannot supply what only Envoy has", "/a")
            .only(Engine::Native)
            .header("x-subject", "CN=root")
            .no_backend_header("x-subject"),
    ]);

    engines.replace_in_manifests(
        "http1: {}",
        "path: {disableMergeSlashes: true, escapedSlashesAction: KeepUnchanged}",
    );
    engines.eventually(&unchanged);
}
