use super::*;
use crate::lint::lint;

/// Every finding but notes of lint, in one line each.
fn check(documents: &[&str]) -> Vec<String> {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    let with_version = |document: &&str| match document.contains("apiVersion") {
        true => format!("{{{document}}}"),
        false => format!("{{apiVersion: gateway.networking.k8s.io/v1, {document}}}"),
    };
    std::fs::write(file.path(), documents.iter().map(with_version).collect::<Vec<_>>().join("\n---\n"))
        .unwrap();
    let cluster = ForCluster::read(&[file.path().to_owned()], false).unwrap();
    let mut found = cluster.offline.diagnostics();
    found.extend(lint(&cluster.offline.store, cluster.offline.resolver.resolved(), 0));
    let found = cluster.adjust(found).into_iter().filter(|finding| finding.rule.code != "PC0722");
    found.map(|finding| finding.to_string()).collect()
}

const CLASS: &str = "kind: GatewayClass, metadata: {name: c}, spec: {controllerName: example.com/other}";
const WEB: &str = "kind: Gateway, metadata: {name: web}, spec: {gatewayClassName: c, listeners: [{name: http, protocol: HTTP, port: 80}]}";

#[test]
fn each_gateway_has_its_own_address_and_those_that_it_asks_for() {
    let addresses = "spec: {addresses: [{value: 198.51.100.7}, {type: Hostname, value: lb.example.com}], ";
    let second = WEB.replace("web", "second").replace("spec: {", addresses);
    assert_eq!(check(&[CLASS, WEB, &second]), [""; 0]);
}

#[test]
fn merged_gateways_still_conflict() {
    let parameters =
        "parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p, namespace: default}, ";
    let class = CLASS.replace("spec: {", &format!("spec: {{{parameters}"));
    let proxy = "apiVersion: gateway.envoyproxy.io/v1alpha1, kind: EnvoyProxy, metadata: {name: p}, spec: {mergeGateways: true}";
    let found = check(&[&class, proxy, WEB, &WEB.replace("web", "younger")]);
    assert_eq!(
        found,
        [
            "error[PC0324] Gateway/default/younger spec.listeners[0]: another listener has the same port, protocol and hostname"
        ]
    );
}

#[test]
fn what_something_else_creates_is_one_note_each() {
    let gateway = "kind: Gateway, metadata: {name: web}, spec: {gatewayClassName: c, \
        tls: {frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}}}, \
        listeners: [{name: https, protocol: HTTPS, port: 443, hostname: a.test, tls: {certificateRefs: [{name: site}], \
        options: {portcullis.dev/signatureAlgorithms: rsa_pss_rsae_sha256}}}]}";
    let route = "kind: HTTPRoute, metadata: {name: r}, spec: {parentRefs: [{name: web}, {name: shared, namespace: edge}], \
        rules: [{backendRefs: [{name: app, port: 80}, {name: app, port: 8443}]}]}";
    let policy = "kind: BackendTLSPolicy, metadata: {name: p}, spec: {targetRefs: [{group: '', kind: Service, name: app, sectionName: https}], \
        validation: {hostname: app.test, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}";
    let empty = "apiVersion: v1, kind: Secret, metadata: {name: site}, data: {tls.crt: '', tls.key: ''}";
    let ingress = "apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: old}";
    assert_eq!(
        check(&[gateway, route, policy, empty, ingress]),
        [
            "info[PC0724] Gateway/default/web spec.gatewayClassName: GatewayClass/c is not in these files",
            "info[PC0724] HTTPRoute/default/r spec.parentRefs[1]: Gateway/edge/shared is not in these files",
            "info[PC0724] HTTPRoute/default/r spec.rules[0].backendRefs[0]: Service/default/app is not in these files",
            "info[PC0724] Gateway/default/web spec.listeners[0].tls.certificateRefs[0]: Secret/default/site is empty in these files",
            "info[PC0724] Gateway/default/web spec.tls.frontend.default.validation.caCertificateRefs[0]: ConfigMap/default/ca is not in these files",
        ]
    );
}

#[test]
fn mistakes_in_what_the_files_do_contain_are_still_found() {
    let service = "apiVersion: v1, kind: Service, metadata: {name: shop}, spec: {ports: [{port: 80}]}";
    let route = "kind: HTTPRoute, metadata: {name: r}, spec: {parentRefs: [{name: web, sectionName: https}], \
        rules: [{backendRefs: [{name: shop, port: 81}, {name: shpo, port: 80}, {name: db, namespace: other, port: 80}]}]}";
    let found = check(&[CLASS, WEB, service, route]);
    let codes: Vec<&str> = found.iter().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(
        codes,
        ["error[PC0401]", "error[PC0501]", "error[PC0503]", "warning[PC0725]", "info[PC0724]"],
        "{found:#?}"
    );
}

#[test]
fn a_namespace_selector_is_evaluated_only_for_namespaces_in_the_files() {
    let selector = "{namespaces: {from: Selector, selector: {matchLabels: {edge: 'yes'}}}}";
    let gateway = WEB
        .replace("port: 80", &format!("port: 80, allowedRoutes: {selector}"))
        .replace("spec: {", &format!("spec: {{allowedListeners: {selector}, "));
    let set = "kind: ListenerSet, metadata: {name: s}, spec: {parentRef: {name: web}, listeners: [{name: b, protocol: HTTP, port: 81}]}";
    let route = "kind: HTTPRoute, metadata: {name: r}, spec: {parentRefs: [{name: web}, {kind: ListenerSet, name: s}], \
        rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}";
    let codes = |more: &[&str]| -> Vec<String> {
        let found = check(&[&[CLASS, &gateway, set, route], more].concat());
        found.iter().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
    };
    assert_eq!(codes(&[]), ["info[PC0724]", "info[PC0724]"]);
    let namespace = "apiVersion: v1, kind: Namespace, metadata: {name: default}";
    assert_eq!(codes(&[namespace]), ["error[PC0340]", "error[PC0402]", "warning[PC0405]"]);
}
