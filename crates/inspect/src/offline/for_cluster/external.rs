//! Finds the objects that manifests refer to but do not contain, and makes placeholders for them.
//!
//! In a cluster, such *external* objects are often created by something else: a Service by a Helm chart, or a Secret by
//! cert-manager. With valid placeholders in their place, the rest of the manifests can be checked. Each missing object
//! still gets a note, or a warning if it looks like a mistake.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use portcullis_api::field_path::Step;
use portcullis_api::gateway::HOST_OWNERS_ANNOTATION;
use portcullis_api::ingress::{BackendPort, CONFIG_MAP_ANNOTATION, Ingress};
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey, admit};
use portcullis_controller_core::FatalError;
use portcullis_resolve::NATIVE_CONTROLLER;
use portcullis_store::{Bucket, Store, each_target};
use serde_json::{Value, json};

use crate::ingresses::is_foreign;
use crate::lint::{EXTERNAL_OBJECT, OBJECT_PROBABLY_MISSING};
use crate::offline::references::{json, target};

/// The most objects in a namespace that are compared with a missing name, to keep the cost linear.
const MAX_COMPARED_NAMES: usize = 200;

/// Valid dummy contents for placeholders: an htpasswd file, a Lua script, and a JSON Web Key Set.
const HTPASSWD: &str = "user:{SHA}AAAAAAAAAAAAAAAAAAAAAAAAAAA=";
const SCRIPT: &str = "function envoy_on_request() end";
const KEY_SET: &str = r#"{"keys": [{"kty": "oct", "k": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}]}"#;

/// The certificate and the private key, in PEM, that placeholders share. A placeholder that needs hostnames gets its own
/// certificate, with the same key. If each got a fresh certificate, `diff` would see a change between the placeholders
/// of the old and the new configuration.
static CERTIFICATE: LazyLock<Result<(String, String), rcgen::Error>> = LazyLock::new(|| {
    let generated = rcgen::generate_simple_self_signed([])?;
    Ok((generated.cert.pem(), generated.signing_key.serialize_pem()))
});

/// The missing objects, each with the references to it.
pub(super) struct External(BTreeMap<ObjectKey, Uses>);

/// Which names a placeholder certificate has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CertificateNames {
    None,
    /// The hosts that Ingresses use it for, as one that a cluster issues would have.
    IngressHosts,
}

/// How the manifests refer to one missing object.
struct Uses {
    /// The object with the first reference.
    referrer: ObjectKey,
    /// The field of the first reference.
    path: FieldPath,
    /// For a Service: the port numbers that the references use.
    ports: BTreeSet<u64>,
    /// For a Service: the port names that the references use.
    port_names: BTreeSet<String>,
    /// For a Secret: the hosts that Ingresses use it for.
    hosts: BTreeSet<String>,
    /// The SecurityPolicies that target the object, each with the field that does.
    security_policies: Vec<(ObjectKey, FieldPath)>,
    /// Whether a route, a ListenerSet or an IngressClass refers to the object. That is evidence that the object exists
    /// elsewhere, and that a policy which targets it does not have a wrong name.
    exists_elsewhere: bool,
    /// Whether a Gateway names this ConfigMap as its list of the namespaces that own each host.
    lists_host_owners: bool,
}

impl External {
    /// Collects the targets of all references that the store lacks, or holds only as an empty Secret or ConfigMap.
    pub(super) fn find(store: &Store) -> Self {
        // Sorted, so that the first reference is always the same.
        let mut objects: Vec<&Object> = store.objects().filter(|object| !is_foreign(store, object)).collect();
        objects.sort_by_cached_key(|object| object.key());

        let mut absent = BTreeMap::<ObjectKey, Uses>::new();
        for object in objects {
            let targets = missing_targets(object, store);
            let object_json = if targets.is_empty() { None } else { json(object) };
            for target in targets {
                let mut references = Vec::new();
                if let Some(spec) = object_json.as_ref().and_then(|object_json| object_json.get("spec")) {
                    find_references(spec, &FieldPath::of("spec"), &target, &mut references);
                }

                let uses = absent.entry(target.clone()).or_insert_with(|| Uses::new(object, &references));
                uses.add(object, &references);
                if let Object::Gateway(gateway) = object {
                    uses.lists_host_owners |= gateway.host_owners().as_ref() == Some(&target);
                }
                if let Object::Ingress(ingress) = object {
                    uses.add_ports(ingress, &target.name);
                    uses.add_hosts(ingress, &target);
                }
            }
        }
        Self(absent)
    }

    pub(super) fn contains(&self, key: &ObjectKey) -> bool {
        self.0.contains_key(key)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.0.keys()
    }

    /// Whether the reference that a diagnostic is about points to a missing object.
    pub(super) fn is_target_of(&self, finding: &Diagnostic, store: &Store) -> bool {
        target(store, finding).is_some_and(|target| self.contains(&target))
    }

    /// Whether a policy's diagnostic is about a missing object. The diagnostic's field path does not identify that
    /// object, so this looks for the object's name in the message.
    pub(super) fn is_policy_target_of(&self, finding: &Diagnostic, store: &Store) -> bool {
        let Some(policy) = finding.object.as_ref().and_then(|policy| store.get(policy)) else { return false };
        let mut is_named = false;
        each_target(policy, &mut |target| {
            is_named |=
                self.contains(&target) && finding.message.split(' ').any(|word| word == target.to_string());
        });
        is_named
    }

    /// One diagnostic per missing object, at its first reference. An object that is missing because it was rejected is
    /// skipped, since it has an error in `rejections`. If SecurityPolicies target the object, and nothing shows that it
    /// exists elsewhere (see `Uses::exists_elsewhere`), each of those policies gets a warning instead.
    pub(super) fn findings(&self, store: &Store, rejections: &[Diagnostic]) -> Vec<Diagnostic> {
        let errors = rejections.iter().filter(|finding| finding.is_error());
        let rejected: BTreeSet<&ObjectKey> = errors.filter_map(|finding| finding.object.as_ref()).collect();

        let mut findings = Vec::new();
        for (key, uses) in self.0.iter().filter(|(key, _)| !rejected.contains(key)) {
            let at_first_reference = missing_object_diagnostic(store, key, uses).about(uses.referrer.clone());
            let is_probable_mistake = at_first_reference.rule == &OBJECT_PROBABLY_MISSING;

            let orphaned_policies = if uses.exists_elsewhere { &[][..] } else { &uses.security_policies };
            for (policy, path) in orphaned_policies {
                // If this policy is the first referrer and gets a warning about a probable typo, skip the general
                // warning. The one about the typo has the better hint.
                let has_better_warning = is_probable_mistake && *policy == uses.referrer;
                if !has_better_warning {
                    findings.push(orphaned_policy_warning(key, path.clone()).about(policy.clone()));
                }
            }
            if is_probable_mistake || orphaned_policies.is_empty() {
                findings.push(at_first_reference);
            }
        }
        findings
    }

    /// Valid placeholders for the missing objects of the kinds below. Gateways and ListenerSets get none, since their
    /// listeners cannot be guessed, and neither does any other kind.
    pub(super) fn placeholders(&self, names: CertificateNames) -> Result<Vec<Object>, FatalError> {
        let (certificate, private_key) = CERTIFICATE.as_ref().map_err(|error| {
            FatalError::new(format!("cannot generate a placeholder certificate: {error}"))
        })?;

        let mut placeholders = Vec::new();
        for (key, uses) in &self.0 {
            let (field, content) = match key.kind {
                Kind::Service => ("spec", json!({"ports": uses.service_ports()})),
                Kind::Secret => ("stringData", uses.secret_data(key, names, certificate, private_key)),
                Kind::ConfigMap => ("data", uses.config_map_data(certificate)),
                Kind::ClusterTrustBundle => ("spec", json!({"trustBundle": certificate})),
                Kind::GatewayClass => ("spec", json!({"controllerName": NATIVE_CONTROLLER})),
                Kind::EnvoyProxy => ("spec", json!({})),
                Kind::Backend => {
                    ("spec", json!({"endpoints": [{"fqdn": {"hostname": "backend.invalid", "port": 80}}]}))
                }
                _ => continue,
            };

            let metadata = json!({"name": &*key.name, "namespace": &*key.namespace});
            let api_version = key.kind.api_version();
            let manifest = json!({"apiVersion": api_version, "kind": key.kind.as_str(), "metadata": metadata, field: content});
            placeholders.extend(admit(manifest).object);
        }
        Ok(placeholders)
    }
}

/// The objects that this one refers to, and that the store lacks or holds only empty.
fn missing_targets(object: &Object, store: &Store) -> BTreeSet<ObjectKey> {
    let mut targets = BTreeSet::new();
    each_target(object, &mut |target| {
        targets.insert(target);
    });
    if let Object::Gateway(gateway) = object {
        targets.insert(ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.as_str()));
    }

    targets.retain(|target| store.get(target).is_none_or(is_filled_in_later));
    targets
}

/// A self-signed certificate for these hosts, in PEM. `None` without hosts, or if one is no valid name.
fn certificate_for(hosts: &BTreeSet<String>, private_key: &str) -> Option<String> {
    if hosts.is_empty() {
        return None;
    }
    let parameters = rcgen::CertificateParams::new(Vec::from_iter(hosts.iter().cloned())).ok()?;
    let key_pair = rcgen::KeyPair::from_pem(private_key).ok()?;
    Some(parameters.self_signed(&key_pair).ok()?.pem())
}

impl Uses {
    fn new(referrer: &Object, references: &[(FieldPath, &Value)]) -> Self {
        let path = references.first().map_or(FieldPath::ROOT, |(path, _)| path.clone());
        Self {
            referrer: referrer.key(),
            path,
            ports: BTreeSet::new(),
            port_names: BTreeSet::new(),
            hosts: BTreeSet::new(),
            security_policies: Vec::new(),
            exists_elsewhere: false,
            lists_host_owners: false,
        }
    }

    /// Records an object's references to the missing one.
    fn add(&mut self, referrer: &Object, references: &[(FieldPath, &Value)]) {
        let kind = referrer.kind();
        self.exists_elsewhere |= kind.is_route() || matches!(kind, Kind::ListenerSet | Kind::IngressClass);
        for (path, reference) in references {
            let is_policy_target = ["targetRef", "targetRefs"]
                .iter()
                .any(|field| path.is_within(&FieldPath::of("spec").field(field)));
            if kind == Kind::SecurityPolicy && is_policy_target {
                self.security_policies.push((referrer.key(), path.clone()));
            }

            // An InferencePool refers to its endpoint picker with `port.number`. Other references have the number in
            // `port`.
            let port = reference.pointer("/port/number").or(reference.get("port"));
            self.ports.extend(port.and_then(Value::as_u64));
            self.port_names.extend(reference.get("sectionName").and_then(Value::as_str).map(str::to_owned));
        }
    }

    /// Records the hosts for which an Ingress uses `target` as its certificate.
    fn add_hosts(&mut self, ingress: &Ingress, target: &ObjectKey) {
        if target.kind != Kind::Secret {
            return;
        }
        for tls in ingress.tls.iter().filter(|tls| tls.secret_name.as_ref() == Some(&target.name)) {
            self.hosts.extend(tls.hosts.iter().map(ToString::to_string));
        }
    }

    /// Records the ports of a Service that an Ingress uses.
    fn add_ports(&mut self, ingress: &Ingress, service: &str) {
        for (_, port) in ingress.services().filter(|(name, _)| ***name == *service) {
            match port {
                BackendPort::Number(number) => self.ports.insert((*number).into()),
                BackendPort::Name(name) => self.port_names.insert(name.to_string()),
            };
        }
    }

    /// The ports of a placeholder Service: each number that is referred to, over TCP and UDP,
    /// and one for each port name.
    fn service_ports(&self) -> Vec<Value> {
        let mut ports = Vec::new();
        for &number in &self.ports {
            ports.push(service_port(&format!("any-tcp-{number}"), number, "TCP"));
            ports.push(service_port(&format!("any-udp-{number}"), number, "UDP"));
        }

        // The extra name `any-other` ensures that the Service has a port, even if no reference names one.
        let names = self.port_names.iter().map(String::as_str).chain(["any-other"]);
        let unused_numbers = (1..).filter(|number| !self.ports.contains(number));
        for (name, number) in names.zip(unused_numbers) {
            ports.push(service_port(name, number, "TCP"));
        }
        ports
    }

    /// The content of a placeholder Secret: a valid value under each key that listeners and policies read.
    fn secret_data(
        &self,
        key: &ObjectKey,
        names: CertificateNames,
        certificate: &str,
        private_key: &str,
    ) -> Value {
        // API key authentication reads every entry of the Secret as a key, which must be unique and valid in a header.
        // The usual entries would not be, so use a single entry derived from the Secret's name.
        if self.path.to_string().starts_with("spec.apiKeyAuth") {
            return json!({format!("{}.{}", key.namespace, key.name): key.to_string()});
        }

        let for_hosts = match names {
            CertificateNames::IngressHosts => certificate_for(&self.hosts, private_key),
            CertificateNames::None => None,
        };
        json!({
            "tls.crt": for_hosts.as_deref().unwrap_or(certificate),
            "tls.key": private_key,
            "ca.crt": certificate,
            ".htpasswd": HTPASSWD,
            "client-id": "id",
            "client-secret": "secret",
            "credential": "credential",
            "auth": HTPASSWD,
        })
    }

    /// The content of a placeholder ConfigMap: a valid value under each key that policies read.
    fn config_map_data(&self, certificate: &str) -> Value {
        // In a list of host owners, or a ConfigMap for Ingresses, every key is read as a host, a setting or a header.
        // So it stays empty.
        let is_for_ingress =
            matches!(self.referrer.kind, Kind::Ingress | Kind::IngressClass | Kind::ConfigMap);
        if self.lists_host_owners || is_for_ingress {
            return json!({});
        }
        json!({"ca.crt": certificate, "lua": SCRIPT, "jwks": KEY_SET, "response.body": "body"})
    }
}

fn service_port(name: &str, number: u64, protocol: &str) -> Value {
    json!({"name": name, "port": number, "protocol": protocol})
}

/// Whether an object is an empty Secret or ConfigMap, which a controller is expected to fill in.
fn is_filled_in_later(object: &Object) -> bool {
    match object {
        Object::Secret(secret) => secret.data.keys().all(|key| secret.get(key).is_none_or(<[u8]>::is_empty)),
        Object::ConfigMap(map) => {
            map.data.iter().flatten().all(|(_, text)| text.is_empty())
                && map.binary_data.iter().flatten().next().is_none()
        }
        _ => false,
    }
}

/// Collects the references to `target` in a JSON value, recursively. Defaults have been applied to the object, so every
/// reference has a `kind`.
pub(super) fn find_references<'a>(
    value: &'a Value,
    path: &FieldPath,
    target: &ObjectKey,
    references: &mut Vec<(FieldPath, &'a Value)>,
) {
    let has_field = |field: &str, text: &str| value.get(field).and_then(Value::as_str) == Some(text);
    if has_field("name", &target.name) && has_field("kind", target.kind.as_str()) {
        references.push((path.clone(), value));
    } else if target.kind == Kind::GatewayClass && has_field("gatewayClassName", &target.name) {
        references.push((path.field("gatewayClassName"), value));
    }

    for (name, field) in value.as_object().into_iter().flatten() {
        find_references(field, &path.field(name), target, references);
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        find_references(item, &path.clone().then(Step::Index(index)), target, references);
    }
}

/// The warning for a SecurityPolicy whose target is missing. If the target was renamed, it is now served without the
/// policy.
fn orphaned_policy_warning(target: &ObjectKey, path: FieldPath) -> Diagnostic {
    let message = format!("{target} is not in these files, so the policy may protect nothing");
    Diagnostic::new(&OBJECT_PROBABLY_MISSING, path, message).with_hint(
        "if the target was renamed, correct the reference; if a chart creates it, check the rendered output with the policy",
    )
}

/// The diagnostic for a missing object. It is normally a note. It is a warning if the absence is probably a mistake:
/// the object is a ConfigMap that affects a whole class or Gateway, an existing name differs by only one character, or
/// the object is a Backend or an EnvoyProxy, which are usually written by hand.
fn missing_object_diagnostic(store: &Store, key: &ObjectKey, uses: &Uses) -> Diagnostic {
    let path = uses.path.clone();
    if store.get(key).is_some() {
        return Diagnostic::new(&EXTERNAL_OBJECT, path, format!("{key} is empty in these files"));
    }

    let message = format!("{key} is not in these files");
    if (uses.referrer.kind, key.kind) == (Kind::IngressClass, Kind::ConfigMap) {
        let path = FieldPath::of("metadata").field("annotations").key(CONFIG_MAP_ANNOTATION);
        let message = format!("{message}, so the Ingresses are checked without its settings");
        return Diagnostic::new(&OBJECT_PROBABLY_MISSING, path, message).with_hint(
            "add it to the input, or correct its name: if it does not exist, all Ingresses of the class respond with 500",
        );
    }
    if uses.lists_host_owners {
        let path = FieldPath::of("metadata").field("annotations").key(HOST_OWNERS_ANNOTATION);
        let message = format!("{message}, so the routes are checked without host owners");
        return Diagnostic::new(&OBJECT_PROBABLY_MISSING, path, message).with_hint(
            "add it to the input, or correct its name: if it does not exist, the Gateway serves only its own namespace",
        );
    }

    let bucket = if key.kind.is_namespaced() {
        Bucket::in_namespace(key.kind, &*key.namespace)
    } else {
        Bucket::all(key.kind)
    };
    let similar = store
        .keys(&bucket)
        .take(MAX_COMPARED_NAMES)
        .find(|other| strsim::osa_distance(&key.name, &other.name) == 1);
    if let Some(similar) = similar {
        return Diagnostic::new(&OBJECT_PROBABLY_MISSING, path, message)
            .with_hint(format!("did you mean {}?", similar.name));
    }

    if store.get(&ObjectKey::new(key.kind, "default", &*key.name)).is_some() {
        let hint = "there is one in namespace default or without a namespace: if a tool sets it, check the rendered output";
        return Diagnostic::new(&EXTERNAL_OBJECT, path, message).with_hint(hint);
    }
    let is_hand_written = matches!(key.kind, Kind::Backend | Kind::EnvoyProxy);
    Diagnostic::new(if is_hand_written { &OBJECT_PROBABLY_MISSING } else { &EXTERNAL_OBJECT }, path, message)
}
