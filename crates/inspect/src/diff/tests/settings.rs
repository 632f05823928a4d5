//! Changes that no sentence of `explain` shows, and how they are worded.

use portcullis_testkit::CertAndKey;

use super::*;
use crate::render::Paint;

/// The heading and the statements of the first change.
fn first_change(old: &[Value], new: &[Value]) -> Vec<String> {
    let text = Diff::between(&configuration(old), &configuration(new)).text(Paint::PLAIN);
    text.lines().take_while(|line| !line.starts_with("    ")).map(|line| line.trim().to_owned()).collect()
}

pub(super) fn certificate(name: &str, host: &str) -> Value {
    let issued = CertAndKey::self_signed(&[host]);
    secret(name, &json!({"tls.crt": issued.certificate, "tls.key": issued.key}))
}

pub(super) fn https_gateway(secrets: &[&str]) -> Value {
    let references: Vec<Value> = secrets.iter().map(|name| json!({"name": name})).collect();
    let listener =
        json!({"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": references}});
    gateway("gw", &json!([listener]))
}

pub(super) fn ingress(annotations: &[(&str, &str)]) -> Vec<Value> {
    let parameters = json!({"apiGroup": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"});
    let spec = json!({"controller": "k8s.io/ingress-nginx", "parameters": parameters});
    let class = object("networking.k8s.io/v1", "IngressClass", "nginx", spec);
    let path = json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "a", "port": {"number": 80}}}});
    let spec = json!({"ingressClassName": "nginx", "rules": [{"host": "x.test", "http": {"paths": [path]}}]});
    let mut ingress = object("networking.k8s.io/v1", "Ingress", "i", spec);
    for (name, value) in annotations {
        ingress["metadata"]["annotations"][format!("nginx.ingress.kubernetes.io/{name}")] = json!(value);
    }
    vec![class, ingress]
}

#[test]
fn another_client_ca_is_a_changed_protection_and_another_name_for_it_is_none() {
    let server = certificate("server", "x.test");
    let site = |name: &str, ca: &CertAndKey| {
        let mut gateway = https_gateway(&["server"]);
        let reference = json!({"group": "", "kind": "Secret", "name": name});
        gateway["spec"]["tls"] =
            json!({"frontend": {"default": {"validation": {"caCertificateRefs": [reference]}}}});
        let ca = secret(name, &json!({"ca.crt": ca.certificate}));
        [gateway, server.clone(), ca, route("r", &["x.test"], &[(prefix("/"), "a")])]
    };
    let [one, two] = ["one", "two"].map(|name| CertAndKey::self_signed(&[name]));
    assert_eq!(
        first_change(&site("ca", &one), &site("ca", &two)),
        ["Protection changed: client certificate", "+ changed: the CAs of clients"]
    );
    assert_eq!(first_change(&site("ca", &one), &site("renamed", &one)), [""; 0]);
}

#[test]
fn a_certificate_with_the_same_names_and_end_is_a_change() {
    let site = || {
        [
            https_gateway(&["server"]),
            certificate("server", "x.test"),
            route("r", &["x.test"], &[(prefix("/"), "a")]),
        ]
    };
    assert_eq!(first_change(&site(), &site()), ["Changed", "+ changed: the certificate"]);
}

#[test]
fn another_sign_in_page_is_a_changed_protection() {
    let site = |page| ingress(&[("auth-url", "http://b.default.svc.cluster.local/"), ("auth-signin", page)]);
    assert_eq!(
        first_change(&site("https://one.test/?rd=x"), &site("https://two.test/?rd=x")),
        [
            "Protection changed: authentication",
            r#"- filter: forwardAuth.signIn[0].text: "https://one.test/?rd=x""#,
            r#"+ filter: forwardAuth.signIn[0].text: "https://two.test/?rd=x""#,
        ]
    );
}

#[test]
fn of_a_list_only_the_items_that_differ_are_named() {
    let allowed = |networks: &[&str]| {
        let rule = json!({"action": "Allow", "principal": {"clientCIDRs": networks}});
        secured("a", json!({"authorization": {"defaultAction": "Deny", "rules": [rule]}}))
    };
    assert_eq!(
        first_change(
            &allowed(&["10.0.0.0/16", "10.2.0.0/16"]),
            &allowed(&["10.0.0.0/16", "10.4.0.0/16", "10.2.0.0/16"])
        ),
        ["Protection lost: authorization (weakened)", "+ authorization: allows 10.4.0.0/16"]
    );
    let origins = |origins: &[&str]| secured("a", json!({"cors": {"allowOrigins": origins}}));
    assert_eq!(
        first_change(&origins(&["https://a.test"]), &origins(&["https://a.test", "https://b.test"])),
        ["Changed", r#"+ filter: cors.origins.globs[]: "https://b.test""#]
    );
}

#[test]
fn another_authorizer_is_a_changed_protection() {
    let site = |name: &str| {
        secured("a", json!({"extAuth": {"http": {"backendRefs": [{"name": name, "port": 80}]}}}))
    };
    assert_eq!(
        first_change(&site("b"), &site("c")),
        [
            "Protection changed: authentication",
            "- filter: the service of auth: Service default/b:80",
            "+ filter: the service of auth: Service default/c:80",
        ]
    );
}

#[test]
fn a_further_header_from_an_external_auth_filter_is_named() {
    let site = |names: &[&str]| {
        let http = json!({"allowedResponseHeaders": names});
        let auth = json!({"protocol": "HTTP", "backendRef": {"name": "b", "port": 80}, "http": http});
        let mut route = route("r", &[], &[(prefix("/"), "a")]);
        route["spec"]["rules"][0]["filters"] = json!([{"type": "ExternalAuth", "externalAuth": auth}]);
        [route]
    };
    assert_eq!(
        first_change(&site(&["one"]), &site(&["one", "two"])),
        ["Protection changed: authentication", r#"+ filter: auth.protocol.http.response_headers[]: "two""#]
    );
}

#[test]
fn what_makes_no_difference_is_no_change() {
    let copied = |names| {
        ingress(&[("auth-url", "http://b.default.svc.cluster.local/"), ("auth-response-headers", names)])
    };
    assert_eq!(first_change(&copied("X-A,X-B"), &copied("X-B,X-A")), [""; 0]);
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw"});
    let defaults = json!({"targetRefs": [target], "path": {"escapedSlashesAction": "KeepUnchanged", "disableMergeSlashes": true}});
    let policy = object("gateway.envoyproxy.io/v1alpha1", "ClientTrafficPolicy", "p", defaults);
    let site = route("r", &[], &[(prefix("/"), "a")]);
    assert_eq!(first_change(std::slice::from_ref(&site), &[site.clone(), policy]), [""; 0]);
}

#[test]
fn credentials_in_headers_are_not_shown() {
    let site = |token: &str| {
        let modifier = json!({"set": [{"name": "Authorization", "value": token}]});
        let mut route = route("r", &[], &[(prefix("/"), "a")]);
        route["spec"]["rules"][0]["filters"] =
            json!([{"type": "RequestHeaderModifier", "requestHeaderModifier": modifier}]);
        [route]
    };
    assert_eq!(first_change(&site("one"), &site("two")), ["Changed", "+ changed: the request header"]);
}

#[test]
fn an_ingress_that_no_longer_fails_closed_is_a_changed_protection() {
    let broken = ingress(&[("auth-type", "basic"), ("auth-secret", "missing")]);
    assert_eq!(heading(&broken, &ingress(&[])), "Protection changed: denial");
}
