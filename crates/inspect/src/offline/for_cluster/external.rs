//! Objects that manifests refer to and do not contain, and their placeholders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use portcullis_api::field_path::Step;
use portcullis_api::gateway::HOST_OWNERS_ANNOTATION;
use portcullis_api::ingress::{BackendPort, CONFIG_MAP_ANNOTATION, Ingress, IngressTls};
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

/// What placeholders hold under the keys that policies read.
const HTPASSWD: &str = "user:{SHA}AAAAAAAAAAAAAAAAAAAAAAAAAAA=";
const SCRIPT: &str = "function envoy_on_request() end";
const KEY_SET: &str = r#"{"keys": [{"kty": "oct", "k": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}]}"#;

/// The certificate and key of all placeholders, in PEM. With one each, the sides of a comparison would differ.
static CERTIFICATE: LazyLock<Result<(String, String), rcgen::Error>> = LazyLock::new(|| {
    let generated = rcgen::generate_simple_self_signed([])?;
    Ok((generated.cert.pem(), generated.signing_key.serialize_pem()))
});

/// The missing objects and their references.
pub(super) struct External(BTreeMap<ObjectKey, Uses>);

/// How the manifests refer to one missing object.
struct Uses {
    /// The first reference.
    referrer: ObjectKey,
    path: FieldPath,
    /// For a Service: the port numbers and names that the references use.
    ports: BTreeSet<u64>,
    sections: BTreeSet<String>,
    /// For a Secret: the hosts that Ingresses use it for.
    hosts: BTreeSet<String>,
    /// The SecurityPolicies that target it, each with the field that does.
    security_policies: Vec<(ObjectKey, FieldPath)>,
    /// Whether a route, a ListenerSet or an IngressClass refers to it too, so that its name is not just a policy's.
    is_parent: bool,
    /// Whether a Gateway names it as its list of host owners.
    has_host_owners: bool,
}

impl External {
    /// Collects the targets of all references that the store lacks, or holds only as an empty Secret or ConfigMap.
    pub(super) fn find(store: &Store) -> Self {
        let mut absent = BTreeMap::<ObjectKey, Uses>::new();
        let mut objects: Vec<&Object> = store.objects().filter(|object| !is_foreign(store, object)).collect();
        objects.sort_by_cached_key(|object| object.key());
        for object in objects {
            let mut targets = BTreeSet::new();
            each_target(object, &mut |target| targets.extend([target]));
            if let Object::Gateway(gateway) = object {
                targets.insert(ObjectKey::new(
                    Kind::GatewayClass,
                    "",
                    gateway.spec.gateway_class_name.as_str(),
                ));
            }
            targets.retain(|target| store.get(target).is_none_or(is_filled_in_later));
            let object_json = if targets.is_empty() { None } else { json(object) };
            for target in targets {
                let mut references = Vec::new();
                if let Some(spec) = object_json.as_ref().and_then(|object_json| object_json.get("spec")) {
                    find_references(spec, &FieldPath::of("spec"), &target, &mut references);
                }
                let uses = absent.entry(target.clone()).or_insert_with(|| Uses::new(object, &references));
                uses.add(object, &references);
                if let Object::Gateway(gateway) = object {
                    uses.has_host_owners |= gateway.host_owners().as_ref() == Some(&target);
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

    /// Whether a policy's diagnostic names a missing target. Its field path does not identify the target.
    pub(super) fn is_policy_target_of(&self, finding: &Diagnostic, store: &Store) -> bool {
        let Some(policy) = finding.object.as_ref().and_then(|policy| store.get(policy)) else { return false };
        let mut is_named = false;
        each_target(policy, &mut |target| {
            is_named |=
                self.contains(&target) && finding.message.split(' ').any(|word| word == target.to_string());
        });
        is_named
    }

    /// One diagnostic per missing object, at its first reference. Rejected objects already have their own.
    /// Each SecurityPolicy that has lost its target gets a warning.
    pub(super) fn findings(&self, store: &Store, rejections: &[Diagnostic]) -> Vec<Diagnostic> {
        let errors = rejections.iter().filter(|finding| finding.is_error());
        let rejected: BTreeSet<&ObjectKey> = errors.filter_map(|finding| finding.object.as_ref()).collect();
        let absent = self.0.iter().filter(|(key, _)| !rejected.contains(key));
        let mut found = Vec::new();
        for (key, uses) in absent {
            let first = finding(store, key, uses).about(uses.referrer.clone());
            let orphans = if uses.is_parent { &[][..] } else { &uses.security_policies };
            // A warning about a typo has the better hint.
            let is_typo = first.rule == &OBJECT_PROBABLY_MISSING;
            let others = orphans.iter().filter(|(policy, _)| !is_typo || *policy != uses.referrer);
            found.extend(others.map(|(policy, path)| orphaned(key, path.clone()).about(policy.clone())));
            if is_typo || orphans.is_empty() {
                found.push(first);
            }
        }
        found
    }

    /// Valid placeholders for the missing objects. Gateways and ListenerSets get none, since their listeners cannot
    /// be guessed. With `has_hosts`, a certificate has the names that Ingresses use it for, as one that a cluster issues would.
    pub(super) fn placeholders(&self, has_hosts: bool) -> Result<Vec<Object>, FatalError> {
        let (certificate, private_key) = CERTIFICATE.as_ref().map_err(|error| {
            FatalError::new(format!("cannot generate a placeholder certificate: {error}"))
        })?;
        let placeholders = self.0.iter().filter_map(|(key, uses)| {
            let for_hosts = has_hosts.then(|| certificate_for(&uses.hosts, private_key)).flatten();
            let (field, content) = match key.kind {
                Kind::Service => ("spec", json!({"ports": uses.service_ports()})),
                // Each entry would be read as a key, which must be unique and fit in a header.
                Kind::Secret if uses.path.to_string().starts_with("spec.apiKeyAuth") => {
                    ("stringData", json!({format!("{}.{}", key.namespace, key.name): key.to_string()}))
                }
                Kind::Secret => (
                    "stringData",
                    json!({
                        "tls.crt": for_hosts.as_ref().unwrap_or(certificate), "tls.key": private_key, "ca.crt": certificate, ".htpasswd": HTPASSWD,
                        "client-id": "id", "client-secret": "secret", "credential": "credential", "auth": HTPASSWD,
                    }),
                ),
                Kind::ConfigMap if uses.has_host_owners => ("data", json!({})),
                // Its keys would be read as settings or headers.
                Kind::ConfigMap if matches!(uses.referrer.kind, Kind::Ingress | Kind::IngressClass | Kind::ConfigMap) => {
                    ("data", json!({}))
                }
                Kind::ConfigMap => ("data", json!({"ca.crt": certificate, "lua": SCRIPT, "jwks": KEY_SET, "response.body": "body"})),
                Kind::ClusterTrustBundle => ("spec", json!({"trustBundle": certificate})),
                Kind::GatewayClass => ("spec", json!({"controllerName": NATIVE_CONTROLLER})),
                Kind::EnvoyProxy => ("spec", json!({})),
                Kind::Backend => {
                    ("spec", json!({"endpoints": [{"fqdn": {"hostname": "backend.invalid", "port": 80}}]}))
                }
                _ => return None,
            };
            let metadata = json!({"name": &*key.name, "namespace": &*key.namespace});
            let (api_version, kind) = (key.kind.api_version(), key.kind.as_str());
            admit(json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, field: content}))
                .object
        });
        Ok(placeholders.collect())
    }
}

/// In PEM. `None` without hosts, or if one is no valid name.
fn certificate_for(hosts: &BTreeSet<String>, private_key: &str) -> Option<String> {
    hosts.first()?;
    let parameters = rcgen::CertificateParams::new(Vec::from_iter(hosts.iter().cloned())).ok()?;
    Some(parameters.self_signed(&rcgen::KeyPair::from_pem(private_key).ok()?).ok()?.pem())
}

impl Uses {
    fn new(referrer: &Object, references: &[(FieldPath, &Value)]) -> Self {
        let path = references.first().map_or(FieldPath::ROOT, |(path, _)| path.clone());
        Self {
            referrer: referrer.key(),
            path,
            ports: BTreeSet::new(),
            sections: BTreeSet::new(),
            hosts: BTreeSet::new(),
            security_policies: Vec::new(),
            is_parent: false,
            has_host_owners: false,
        }
    }

    fn add(&mut self, referrer: &Object, references: &[(FieldPath, &Value)]) {
        let kind = referrer.kind();
        self.is_parent |= kind.is_route() || matches!(kind, Kind::ListenerSet | Kind::IngressClass);
        for (path, reference) in references {
            let is_within = |field| path.is_within(&FieldPath::of("spec").field(field));
            if kind == Kind::SecurityPolicy && (is_within("targetRef") || is_within("targetRefs")) {
                self.security_policies.push((referrer.key(), path.clone()));
            }
            // A pool's reference to its picker has the number in an object.
            self.ports
                .extend(reference.pointer("/port/number").or(reference.get("port")).and_then(Value::as_u64));
            self.sections.extend(reference.get("sectionName").and_then(Value::as_str).map(str::to_owned));
        }
    }

    fn add_hosts(&mut self, ingress: &Ingress, target: &ObjectKey) {
        let is_named =
            |tls: &&IngressTls| target.kind == Kind::Secret && tls.secret_name.as_ref() == Some(&target.name);
        let hosts = ingress.tls.iter().filter(is_named).flat_map(|tls| &tls.hosts);
        self.hosts.extend(hosts.map(ToString::to_string));
    }

    fn add_ports(&mut self, ingress: &Ingress, service: &str) {
        for (_, port) in ingress.services().filter(|(name, _)| ***name == *service) {
            match port {
                BackendPort::Number(number) => self.ports.insert((*number).into()),
                BackendPort::Name(name) => self.sections.insert(name.to_string()),
            };
        }
    }

    /// Every port that is referred to, over TCP and UDP, and one for each port name.
    fn service_ports(&self) -> Vec<Value> {
        let port = |name: &str, number: u64, protocol: &str| json!({"name": name, "port": number, "protocol": protocol});
        let numbered = self.ports.iter().flat_map(|number| {
            [
                port(&format!("any-tcp-{number}"), *number, "TCP"),
                port(&format!("any-udp-{number}"), *number, "UDP"),
            ]
        });
        let unused = (1..).filter(|number| !self.ports.contains(number));
        let names = self.sections.iter().map(String::as_str).chain(["any-other"]);
        numbered.chain(names.zip(unused).map(|(name, number)| port(name, number, "TCP"))).collect()
    }
}

/// An empty Secret or ConfigMap, which a controller is expected to fill in.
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

/// Collects the references to `target` in a value. Defaults have been applied, so each has its kind.
pub(super) fn find_references<'a>(
    value: &'a Value,
    path: &FieldPath,
    target: &ObjectKey,
    found: &mut Vec<(FieldPath, &'a Value)>,
) {
    let has = |field: &str, text: &str| value.get(field).and_then(Value::as_str) == Some(text);
    if has("name", &target.name) && has("kind", target.kind.as_str()) {
        found.push((path.clone(), value));
    } else if target.kind == Kind::GatewayClass && has("gatewayClassName", &target.name) {
        found.push((path.field("gatewayClassName"), value));
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        find_references(field, &path.field(name), target, found);
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        find_references(item, &path.clone().then(Step::Index(index)), target, found);
    }
}

/// A renamed target leaves its policy behind, and is then served without it.
fn orphaned(target: &ObjectKey, path: FieldPath) -> Diagnostic {
    let message = format!("{target} is not in these files, so the policy may protect nothing");
    Diagnostic::new(&OBJECT_PROBABLY_MISSING, path, message).with_hint(
        "if the target was renamed, correct the reference; if a chart creates it, check the rendered output with the policy",
    )
}

/// The diagnostic for a missing object: a note, or a warning if an existing name differs by one character or the
/// kind is normally written by hand.
fn finding(store: &Store, key: &ObjectKey, uses: &Uses) -> Diagnostic {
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
    if uses.has_host_owners {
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
    let near = store
        .keys(&bucket)
        .take(MAX_COMPARED_NAMES)
        .find(|other| strsim::osa_distance(&key.name, &other.name) == 1);
    if let Some(near) = near {
        return Diagnostic::new(&OBJECT_PROBABLY_MISSING, path, message)
            .with_hint(format!("did you mean {}?", near.name));
    }
    if store.get(&ObjectKey::new(key.kind, "default", &*key.name)).is_some() {
        let hint = "there is one in namespace default or without a namespace: if a tool sets it, check the rendered output";
        return Diagnostic::new(&EXTERNAL_OBJECT, path, message).with_hint(hint);
    }
    let is_hand_written = matches!(key.kind, Kind::Backend | Kind::EnvoyProxy);
    Diagnostic::new(if is_hand_written { &OBJECT_PROBABLY_MISSING } else { &EXTERNAL_OBJECT }, path, message)
}
