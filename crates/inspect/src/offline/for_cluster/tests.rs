//! Tests of `check --for cluster`. A document is written as the inside of a YAML flow mapping.

use super::*;
use crate::lint::lint;

/// All diagnostics except notes about unused listeners, one line each.
fn check(documents: &[&str]) -> Vec<String> {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    let with_version = |document: &&str| match document.contains("apiVersion") {
        true => format!("{{{document}}}"),
        false => format!("{{apiVersion: gateway.networking.k8s.io/v1, {document}}}"),
    };
    std::fs::write(file.path(), documents.iter().map(with_version).collect::<Vec<_>>().join("\n---\n"))
        .unwrap();
    check_path(file.path())
}

fn check_path(path: &std::path::Path) -> Vec<String> {
    let loaded = portcullis_files::Loader::default().with_kustomize_namespaces().load(&[path.to_owned()]);
    let cluster = ForCluster::from_rendered(loaded, false, ServingOptions::default()).unwrap();
    let mut found = cluster.offline.diagnostics();
    let warnings = lint(&cluster.offline.store, cluster.offline.resolver.resolved(), 0, &mut found);
    found.extend(warnings);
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
fn each_external_object_is_one_note() {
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
    let codes = |extra_documents: &[&str]| -> Vec<String> {
        let found = check(&[&[CLASS, &gateway, set, route], extra_documents].concat());
        found.iter().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
    };
    assert_eq!(codes(&[]), ["info[PC0724]", "info[PC0724]"]);
    let namespace = "apiVersion: v1, kind: Namespace, metadata: {name: default}";
    assert_eq!(codes(&[namespace]), ["error[PC0340]", "error[PC0402]", "warning[PC0405]"]);
}

#[test]
fn a_repository_is_read_with_the_namespaces_of_its_kustomizations() {
    let gateway_api_document =
        |document: &str| format!("{{apiVersion: gateway.networking.k8s.io/v1, {document}}}\n");
    let kustomization =
        |rest: &str| format!("apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n{rest}");
    let route = gateway_api_document(
        "kind: HTTPRoute, metadata: {name: app}, spec: {parentRefs: [{name: web, namespace: network}], \
         rules: [{backendRefs: [{name: app, port: 80}]}]}",
    );
    let renamed = "{apiVersion: v1, kind: Namespace, metadata: {name: _}}".to_owned();
    let unused = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: x}, data: {a: b}}"
        .to_owned();
    let encrypted = "{apiVersion: v1, kind: Secret, metadata: {name: token}, \
        stringData: {a: 'ENC[AES256_GCM,data:AA==,type:str]'}, sops: {version: 3.9.0, mac: 'ENC[AES256_GCM,data:AA==]'}}";
    let root = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("kustomization.yaml", kustomization("namespace: outside")),
        ("apps/class.yaml", gateway_api_document(CLASS)),
        ("apps/plain.yaml", route.clone()),
        ("apps/network/kustomization.yaml", kustomization("namespace: network")),
        ("apps/network/namespace.yaml", renamed.clone()),
        ("apps/network/gateway/kustomization.yaml", kustomization("resources: [web.yaml]")),
        ("apps/network/gateway/web.yaml", gateway_api_document(WEB)),
        ("apps/network/route.yaml", route.clone()),
        ("apps/network/settings.yaml", unused.clone()),
        ("apps/shop/kustomization.yaml", kustomization("namespace: shop")),
        ("apps/shop/namespace.yaml", renamed),
        ("apps/shop/route.yaml", route),
        ("apps/shop/settings.yaml", unused),
        ("apps/shop/token.sops.yaml", encrypted.to_owned()),
    ] {
        let path = root.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let found = check_path(&root.path().join("apps"));
    assert_eq!(
        found[0],
        "warning[PC0115]: a kustomization that has not been built: only its namespace is applied"
    );
    let found = found.iter().filter(|line| !line.starts_with("warning[PC0115]"));
    let subjects: Vec<&str> = found.filter_map(|line| line.split(" spec.").next()).collect();
    assert_eq!(
        subjects,
        [
            "error[PC0402] HTTPRoute/default/app",
            "error[PC0402] HTTPRoute/shop/app",
            "info[PC0724] HTTPRoute/default/app",
            "info[PC0724] HTTPRoute/network/app",
            "info[PC0724] HTTPRoute/shop/app",
        ]
    );
}

#[test]
fn a_policy_may_target_a_route_that_a_chart_creates() {
    let policy = "apiVersion: gateway.envoyproxy.io/v1alpha1, kind: BackendTrafficPolicy, metadata: {name: p}, \
        spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: app}]}";
    let note = "info[PC0724] BackendTrafficPolicy/default/p spec.targetRefs[0]: HTTPRoute/default/app is not in these files";
    let found = check(&[CLASS, WEB, policy]);
    assert_eq!(found, [note]);
}

#[test]
fn the_content_of_a_policys_external_secret_is_not_checked_but_its_grant_is() {
    let errors = |users: &str| {
        let policy = format!(
            "apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {{name: p}}, spec: {{basicAuth: \
             {{users: {users}}}, targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}]}}"
        );
        let found = check(&[CLASS, WEB, &policy]);
        found.iter().filter_map(|line| line.strip_prefix("error")?.split(' ').next()).collect::<String>()
    };
    assert_eq!([errors("{name: users}"), errors("{name: users, namespace: other}")], ["", "[PC0524]"]);
}

#[test]
fn a_security_policy_whose_target_nothing_else_knows_is_a_warning() {
    let policy = |kind: &str, name: &str| {
        format!(
            "apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {{name: p}}, spec: {{targetRefs: \
             [{{group: gateway.networking.k8s.io, kind: {kind}, name: {name}}}], authorization: {{defaultAction: Deny}}}}"
        )
    };
    let route = "kind: HTTPRoute, metadata: {name: store}, spec: {parentRefs: [{name: web}], \
        rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}";
    let warning = "warning[PC0725] SecurityPolicy/default/p spec.targetRefs[0]: HTTPRoute/default/shop is not in these \
        files, so the policy may protect nothing";
    assert_eq!(check(&[CLASS, WEB, route, &policy("HTTPRoute", "shop")]), [warning]);
    let shared_gateway = check(&[route, &policy("Gateway", "web")]);
    assert_eq!(shared_gateway.iter().map(|line| &line[..12]).collect::<Vec<_>>(), ["info[PC0724]"]);
}
