//! cert-manager's HTTP-01 solver beside a redirect and a Gateway-wide SecurityPolicy, as docs/tasks/cert-manager.md describes it.

use std::fs;

use portcullis_e2e::{Case, Engine, Engines, echo, manifests, ports, program, transcript};

const CHALLENGE: &str = "/.well-known/acme-challenge/LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0";
const SOLVER: &str = "cm-acme-http-solver-gdhvg";
/// `user` with the password `password`.
const USERS: &str = "user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=";
const LOGIN: &str = "Basic dXNlcjpwYXNzd29yZA==";
/// Where the page's policy is added.
const PLACEHOLDER: &str = "# policy\n";

/// The objects for one challenge. The route is that of `createGatewayHTTPRoute` in cert-manager 1.21
/// (pkg/issuer/acme/http/httproute.go). Its labels hold Adler-32 checksums of the host and the token.
fn solver(namespace: &str, parent_kind: &str, host: &str, host_checksum: u32) -> String {
    let port = echo::spawn(|_| echo::response(200, "", "key authorization"));
    let labels = format!(
        "{{acme.cert-manager.io/http-domain: '{host_checksum}', acme.cert-manager.io/http-token: '1204752135', \
         acme.cert-manager.io/http01-solver: 'true'}}"
    );
    format!(
        "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {SOLVER}
  generateName: cm-acme-http-solver-
  namespace: {namespace}
  labels: {labels}
  ownerReferences:
    - apiVersion: acme.cert-manager.io/v1
      kind: Challenge
      name: tls-1-2052005344-1183254617
      uid: 6f1c0a52-58a1-4c8e-9d0c-3f5b1b1d7a10
      controller: true
      blockOwnerDeletion: true
spec:
  parentRefs: [{{kind: {parent_kind}, name: web, namespace: {namespace}}}]
  hostnames: [{host}]
  rules:
    - matches: [{{path: {{type: Exact, value: {CHALLENGE}}}}}]
      backendRefs: [{{group: '', kind: Service, name: {SOLVER}, namespace: {namespace}, port: 8089, weight: 1}}]
---
apiVersion: v1
kind: Service
metadata: {{name: {SOLVER}, namespace: {namespace}, labels: {labels}}}
spec: {{type: NodePort, selector: {labels}, ports: [{{name: http, port: 8089, targetPort: 8089}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: {SOLVER}, namespace: {namespace}, labels: {{kubernetes.io/service-name: {SOLVER}}}}}
addressType: IPv4
ports: [{{name: http, port: {port}}}]
endpoints: [{{addresses: [127.0.0.1]}}]
"
    )
}

/// A Gateway for `a.test` and a ListenerSet for `b.test`, whose Secrets do not exist yet.
fn site(port: u16, https_port: u16) -> String {
    let listeners = |host| {
        format!(
            "{{name: http, protocol: HTTP, port: {port}, hostname: {host}}}, \
             {{name: https, protocol: HTTPS, port: {https_port}, hostname: {host}, tls: {{certificateRefs: [{{name: tls}}]}}}}"
        )
    };
    let redirect = |namespace, kind, host| {
        format!(
            "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: a-redirect, namespace: {namespace}}}\n\
             spec: {{parentRefs: [{{kind: {kind}, name: web, sectionName: http}}], hostnames: [{host}], \
             rules: [{{filters: [{{type: RequestRedirect, requestRedirect: {{scheme: https, statusCode: 301}}}}]}}]}}\n"
        )
    };
    let set = format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: ListenerSet\nmetadata: {{name: web, namespace: shop}}\n\
         spec: {{parentRef: {{name: web, namespace: default}}, listeners: [{}]}}\n",
        listeners("b.test")
    );
    let labelled = "{name: labelled, labels: {acme.cert-manager.io/http01-solver: 'true'}}";
    [
        manifests::gateway(&listeners("a.test")) + "  allowedListeners: {namespaces: {from: All}}\n",
        set,
        redirect("default", "Gateway", "a.test"),
        redirect("shop", "ListenerSet", "b.test"),
        manifests::route("labelled", "")
            .replace("{name: labelled}", labelled)
            .replace("rules:", "hostnames: [a.test], rules:"),
        echo::service("app"),
        manifests::secret("users", &[(".htpasswd", USERS)]),
        manifests::policy("SecurityPolicy", "Gateway", "web", "basicAuth: {users: {name: users}}"),
        solver("default", "Gateway", "a.test", 126_550_608),
        solver("shop", "ListenerSet", "b.test", 126_943_825),
        PLACEHOLDER.to_owned(),
    ]
    .concat()
}

/// The page's policy for a namespace, followed by the placeholder.
fn documented_policy(namespace: &str) -> String {
    let page = fs::read_to_string(program::root().join("docs/tasks/cert-manager.md")).unwrap();
    let policy = transcript::fenced(&page, "<!-- test: solver-policy -->").join("\n");
    format!("---\n{}\n{PLACEHOLDER}", policy.replace("namespace: shop", &format!("namespace: {namespace}")))
}

#[test]
fn the_solver_is_protected_until_a_policy_in_its_namespace_lets_it_through() {
    let https_port = ports::free();
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| site(port, https_port))
    else {
        return;
    };
    let challenge = |name, host| Case::get(name, CHALLENGE).header("host", host);
    let solved = |name, host| challenge(name, host).response_body("key authorization");
    engines.check(&[
        challenge("a Gateway's solver is not exempt", "a.test").status(401),
        challenge("a ListenerSet's solver is not exempt", "b.test").status(401),
        solved("the solver wins over the redirect", "a.test").header("authorization", LOGIN),
    ]);

    engines.replace_in_manifests(PLACEHOLDER, &documented_policy("default"));
    engines.eventually(&solved("the policy lets the Gateway's solver through", "a.test"));
    engines.check(&[challenge("it does not reach another namespace", "b.test").status(401)]);

    engines.replace_in_manifests(PLACEHOLDER, &documented_policy("shop"));
    engines.eventually(&solved("the policy lets the ListenerSet's solver through", "b.test"));
    engines.check(&[
        Case::get("other paths stay protected", "/").status(401),
        Case::get("other tokens stay protected", "/.well-known/acme-challenge/other").status(401),
        Case::get("the label alone opens no other path", "/labelled").status(403),
        Case::get("other paths are redirected", "/a")
            .header("authorization", LOGIN)
            .status(301)
            .response_header("location", "https://a.test/a"),
    ]);
}
