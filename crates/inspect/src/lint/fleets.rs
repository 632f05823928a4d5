//! Finds settings that cannot be applied to the Kubernetes objects of a *fleet*: the proxies that the controller
//! deploys for a Gateway, with their Deployment and Service.
//!
//! The lint generates those objects as the controller would, and reports the problems that arise. That way the user
//! learns of them before applying the manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::gateway::{Gateway, GatewayAddress};
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey, Rule};
use portcullis_fleet::cluster::{
    Envoy, Fleet, FleetDefaults, Manifest, Native, PodInputs, Port, Program, Resource, SettingsError,
    Transport, generate,
};
use portcullis_resolve::Resolver;
use portcullis_store::{Bucket, Store};
use serde_json::Value;

use super::rules::{
    ADDRESS_NOT_REQUESTED, FLEET_SETTING_ADAPTED, FLEET_SETTING_DANGLING, FLEET_SETTING_INVALID,
};

/// Envoy Gateway's `controllerName`.
const ENVOY_GATEWAY_CONTROLLER: &str = "gateway.envoyproxy.io/gatewayclass-controller";

/// Reports the settings that are rejected, ignored or adapted when a fleet's objects are generated. Finds nothing
/// unless the proxies are deployed as fleets. The controller's `--fleet-defaults` option is not known here, so defaults
/// are assumed.
pub(crate) fn lint(store: &Store, resolver: &Resolver) -> Vec<Diagnostic> {
    let inputs = pod_inputs(resolver);
    let mut findings = Vec::new();
    for fleet in fleets(store, resolver).values() {
        let generated = generate(fleet, &inputs, &FleetDefaults::default());
        let (manifests, errors) = match generated.manifests {
            Ok(manifests) => (manifests, Vec::new()),
            Err(errors) => (Vec::new(), errors),
        };

        let by_rule = [
            (&FLEET_SETTING_INVALID, errors),
            (&FLEET_SETTING_DANGLING, generated.warnings),
            (&FLEET_SETTING_ADAPTED, generated.notes),
        ];
        for (rule, settings) in by_rule {
            findings.extend(settings.iter().map(|setting| diagnostic(store, fleet, rule, setting)));
        }
        findings.extend(unrequested_addresses(store, fleet, &manifests));
    }
    findings
}

/// The fleets, by the object that owns each. A Gateway whose EnvoyProxy is invalid is skipped, because that error has
/// already been reported.
fn fleets(store: &Store, resolver: &Resolver) -> BTreeMap<ObjectKey, Fleet> {
    let mut fleets = BTreeMap::new();
    for object in store.list(Kind::Gateway) {
        let Object::Gateway(gateway) = object else { continue };
        let Some(effective) = resolver.fleet_settings(store, &object.key()) else { continue };
        let Ok(settings) = effective.settings else { continue };
        let entry = fleets.entry(effective.fleet.clone());
        let fleet = entry.or_insert_with(|| fleet(effective.fleet, gateway, settings));
        fleet.ports.extend(ports(store, resolver, &object.key(), gateway));
    }
    fleets
}

/// A fleet that has no ports yet. Its `owner` is the Gateway, unless several Gateways can share the fleet. The Gateway's
/// labels, annotations and addresses only apply if it is the owner.
fn fleet(owner: ObjectKey, gateway: &Gateway, settings: Option<Arc<EnvoyProxySpec>>) -> Fleet {
    let mut labels = BTreeMap::new();
    let mut annotations = BTreeMap::new();
    let mut addresses = Vec::new();
    if owner.kind == Kind::Gateway {
        if let Some(infrastructure) = &gateway.spec.infrastructure {
            labels = to_strings(&infrastructure.labels);
            annotations = to_strings(&infrastructure.annotations);
        }
        addresses.extend(gateway.spec.addresses.iter().filter_map(GatewayAddress::ip));
    }

    Fleet {
        // The real UID is not known here.
        uid: "unknown".into(),
        class: gateway.spec.gateway_class_name.shared(),
        namespace: Arc::clone(&owner.namespace),
        labels,
        annotations,
        addresses,
        ports: BTreeSet::new(),
        settings,
        owner,
    }
}

fn to_strings<V: Display>(map: &BTreeMap<Arc<str>, V>) -> BTreeMap<String, String> {
    map.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

/// The ports of a Gateway and its ListenerSets. Every ListenerSet is assumed to be accepted, because acceptance may
/// depend on namespace labels that are not in the files.
fn ports(store: &Store, resolver: &Resolver, key: &ObjectKey, gateway: &Gateway) -> BTreeSet<Port> {
    let mut ports: BTreeSet<Port> = gateway.spec.listeners.iter().flat_map(Port::of).collect();
    let mut http3_ports = resolver.http3_ports(store, key);
    for object in store.bucket(&Bucket::attached(Kind::ListenerSet, key.clone())) {
        if let Object::ListenerSet(set) = object {
            ports.extend(set.spec.listeners.iter().flat_map(Port::of));
            http3_ports.extend(resolver.http3_ports(store, &object.key()));
        }
    }
    ports.extend(http3_ports.into_iter().map(|number| Port { number, transport: Transport::Udp }));
    ports
}

/// Placeholder inputs for the pods. No finding depends on the images, the bootstrap or the arguments.
fn pod_inputs(resolver: &Resolver) -> PodInputs {
    let image = "unknown".to_owned();
    let program = if resolver.engine().is_envoy() {
        Program::Envoy(Envoy {
            own_image: image.clone(),
            image,
            bootstrap: String::new(),
            files: BTreeMap::new(),
            cluster: String::new(),
        })
    } else {
        Program::Native(Native { image, arguments: Vec::new() })
    };
    PodInputs { program, certificates: "unknown".to_owned(), platform_uids: false }
}

/// The diagnostic for a setting. It is about the EnvoyProxy that has the setting,
/// or else about the Gateway's annotations.
fn diagnostic(store: &Store, fleet: &Fleet, rule: &'static Rule, setting: &SettingsError) -> Diagnostic {
    let proxy = proxy_with_setting(store, fleet, &setting.path);
    match proxy {
        Some(proxy) => {
            let message = format!("for {}, {}", fleet.owner, setting.message);
            Diagnostic::new(rule, FieldPath::ROOT.fields(&setting.path), message).about(proxy)
        }
        None => {
            let path = FieldPath::of("spec").fields("infrastructure.annotations");
            Diagnostic::new(rule, path, setting.message.clone()).about(fleet.owner.clone())
        }
    }
}

/// The EnvoyProxy on which to report a problem with the field at `path`. That is the Gateway's own EnvoyProxy if it
/// sets the field, or else the GatewayClass's. If neither sets the field, it is the first of the two that exists.
///
/// `None` if the field is a map of annotations that no EnvoyProxy sets. Those annotations come from the Gateway.
fn proxy_with_setting(store: &Store, fleet: &Fleet, path: &str) -> Option<ObjectKey> {
    let pointer = path.trim_start_matches("spec").replace('.', "/");
    let proxies = envoy_proxies(store, fleet);
    for key in &proxies {
        let Some(Object::EnvoyProxy(proxy)) = store.get(key) else { continue };
        if serde_json::to_value(&proxy.spec).is_ok_and(|spec| spec.pointer(&pointer).is_some()) {
            return Some(key.clone());
        }
    }

    if pointer.ends_with("/annotations") {
        return None;
    }
    proxies.into_iter().next()
}

/// The Gateway's EnvoyProxy, and then that of its class.
fn envoy_proxies(store: &Store, fleet: &Fleet) -> Vec<ObjectKey> {
    let class = ObjectKey::new(Kind::GatewayClass, "", &*fleet.class);
    let mut proxies = Vec::new();
    for referrer in [&fleet.owner, &class] {
        let all = store.list(Kind::EnvoyProxy).map(Object::key);
        proxies.extend(
            all.filter(|proxy| store.contains(&Bucket::referring(referrer.kind, proxy.clone()), referrer)),
        );
    }
    proxies
}

/// Warns users who migrate from Envoy Gateway that a Gateway's `spec.addresses` are handled differently.
///
/// Envoy Gateway makes those addresses the Service's `externalIPs`, which work without a load balancer. Portcullis does
/// not, so an address may stop working. Only Gateways whose class has Envoy Gateway's controller name are checked.
fn unrequested_addresses(store: &Store, fleet: &Fleet, manifests: &[Manifest]) -> Vec<Diagnostic> {
    let class_key = ObjectKey::new(Kind::GatewayClass, "", &*fleet.class);
    let Some(Object::GatewayClass(class)) = store.get(&class_key) else { return Vec::new() };
    if class.spec.controller_name.as_str() != ENVOY_GATEWAY_CONTROLLER {
        return Vec::new();
    }
    let Some(service) = manifests.iter().find(|manifest| manifest.resource == Resource::Service) else {
        return Vec::new();
    };

    let mut warnings = Vec::new();
    for address in fleet.addresses.iter().filter(|address| !requests_address(&service.body, **address)) {
        let is_load_balancer_ip =
            service.body.pointer("/spec/loadBalancerIP").is_some_and(|ip| *ip == address.to_string());
        let message = if is_load_balancer_ip {
            format!("{address} becomes the Service's loadBalancerIP, so a load balancer must assign it")
        } else {
            format!("the Service does not request {address}")
        };
        let path = FieldPath::of("spec").field("addresses");
        warnings.push(Diagnostic::new(&ADDRESS_NOT_REQUESTED, path, message).about(fleet.owner.clone()));
    }
    warnings
}

/// Whether the user has given the Service this address, by a patch or by an annotation for its load balancer.
fn requests_address(service: &Value, address: IpAddr) -> bool {
    let mut values: Vec<&Value> = Vec::new();
    for pointer in ["/spec/externalIPs", "/spec/clusterIPs"] {
        if let Some(Value::Array(list)) = service.pointer(pointer) {
            values.extend(list);
        }
    }
    if let Some(Value::Object(annotations)) = service.pointer("/metadata/annotations") {
        values.extend(annotations.values());
    }
    values.extend(service.pointer("/spec/clusterIP"));

    // An annotation may list several addresses.
    let texts = values.into_iter().filter_map(Value::as_str);
    texts.flat_map(|text| text.split(',')).any(|text| text.trim().parse() == Ok(address))
}

#[cfg(test)]
mod tests {
    use crate::check::{CheckOptions, Report};
    use crate::offline::{ManifestInput, ManifestTarget};

    use super::*;

    /// What `check --for cluster` says about the fleet of a Gateway on port 80, whose class is Envoy Gateway's.
    fn check(gateway_fields: &str, kubernetes: &str) -> Vec<String> {
        let yaml = format!(
            "apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: eg}}
spec:
  controllerName: {ENVOY_GATEWAY_CONTROLLER}
  parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p, namespace: default}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {{name: p}}
spec: {{provider: {{type: Kubernetes, kubernetes: {kubernetes}}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: web}}
spec: {{{gateway_fields}gatewayClassName: eg, listeners: [{{name: http, protocol: HTTP, port: 80}}]}}
"
        );
        let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
        std::fs::write(&file, yaml).unwrap();
        let paths = [file.path().to_owned()];
        let input = ManifestInput::paths(&paths).target(ManifestTarget::Cluster).envoy(true);
        let report = Report::check(CheckOptions::new(input)).unwrap();
        let found = report.diagnostics.into_iter().filter(|found| found.rule.code.starts_with("PC076"));
        found.map(|found| Diagnostic { position: None, ..found }.to_string()).collect()
    }

    #[test]
    fn check_reports_what_the_controller_would_reject_or_adapt() {
        let address = "addresses: [{value: 192.0.2.7}], ";
        let cases: [(&str, &str, &[&str]); 7] = [
            ("", "{}", &[]),
            (
                "",
                "{envoyService: {patch: {value: {spec: {ports: [{port: 80, targetPort: 8080}]}}}}}",
                &["error[PC0760] EnvoyProxy/default/p spec.provider.kubernetes.envoyService.patch: for \
                   Gateway/default/web, the targetPort 8080 of port 80 is neither a listener's port nor in the ports \
                   of a container"],
            ),
            (
                "",
                "{envoyService: {patch: {value: {spec: {ports: [{port: 80, targetPort: 10080}]}}}}}",
                &["info[PC0762] EnvoyProxy/default/p spec.provider.kubernetes.envoyService.patch: for \
                   Gateway/default/web, targetPort 10080 becomes 80"],
            ),
            (
                "infrastructure: {annotations: {example.com/ssl-ports: https-443}}, ",
                "{}",
                &[
                    "warning[PC0761] Gateway/default/web spec.infrastructure.annotations: example.com/ssl-ports names \
                   the port https-443, which the Service lacks",
                ],
            ),
            (
                address,
                "{}",
                &["warning[PC0763] Gateway/default/web spec.addresses: 192.0.2.7 becomes the Service's \
                   loadBalancerIP, so a load balancer must assign it"],
            ),
            (
                address,
                "{envoyService: {type: ClusterIP}}",
                &[
                    "warning[PC0763] Gateway/default/web spec.addresses: the Service does not request 192.0.2.7",
                ],
            ),
            (
                address,
                "{envoyService: {type: NodePort, patch: {value: {spec: {externalIPs: [192.0.2.7]}}}}}",
                &[],
            ),
        ];
        for (gateway_fields, kubernetes, expected) in cases {
            assert_eq!(check(gateway_fields, kubernetes), expected, "{gateway_fields}{kubernetes}");
        }
    }
}
