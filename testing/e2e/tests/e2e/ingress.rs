//! Ingresses on both engines. `extended` compares them with nginx.

mod access;
mod canaries;
mod client_certificates;
mod client_header;
mod commands;
mod config_map;
mod convert;
mod fail_closed;
mod forwarding;
mod matching;
mod metrics;
mod namespaces;
mod paths;
mod proxy_protocol;
mod proxying;
mod request_limits;
mod responses;
mod snippets;
mod tls;
mod upstream;
mod variables;

use portcullis_e2e::manifests::{gateway, ingress_class, secret};
use portcullis_e2e::{Case, Engine, Engines, echo};

const SNIPPETS: (&str, &str) = ("allow-snippet-annotations", "true");
const BASIC_AUTH: [(&str, &str); 2] = [("auth-type", "basic"), ("auth-secret", "users")];
/// The credentials of `ann`, whose password is `password`.
const ANN: &str = "Basic YW5uOnBhc3N3b3Jk";
const PASSWORD_HASH: &str = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";
const CONFIGURE_GATEWAY: &str = "portcullis.dev/configure-gateway: 'true', portcullis.dev/config-map";
const ALL_NAMESPACES: &str = "allowedRoutes: {namespaces: {from: All}}";

/// The Services `app`, `one`, `two` and `tenant/other`, and the Secret `users`.
fn backends() -> String {
    ["app", "one", "two"].map(echo::service).concat()
        + &echo::service("other").replace("metadata: {", "metadata: {namespace: tenant, ")
        + &secret("users", &[("auth", &format!("ann:{PASSWORD_HASH}"))])
}

/// Serves objects beside [`backends`] and a class with this ConfigMap.
fn start(config: &[(&str, &str)], objects: &[String]) -> Option<Engines> {
    let yaml = backends() + &ingress_class(config) + &objects.concat();
    let listener = |port| format!("{{name: http, protocol: HTTP, port: {port}, {ALL_NAMESPACES}}}");
    Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| gateway(&listener(port)) + &yaml)
}

/// A request for `host/path`.
fn get(rule: &str, url: &str) -> Case {
    let (host, target) = url.split_at(url.find('/').unwrap());
    Case::get(&format!("{rule} ({url})"), target).header("host", host)
}
