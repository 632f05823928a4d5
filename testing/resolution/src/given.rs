//! Expands the short form of objects in cases (see `crates/resolve/tests/cases/README.md`) to what an API server would store.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, OnceLock};

use portcullis_api::pod::Pod;
use portcullis_api::{Kind, Object, ObjectKey, admit};
use portcullis_store::{
    AcmeChallenge, AcmeRequest, AcmeState, AdmissionError, AncestorEntry, BindFailure, BindOutcome,
    BindPoint, Change, Content, DownloadOutcome, DownloadRequest, DownloadSource, HttpChallenge, KeyedChain,
    OidcKey, PublishedAddress, Report, ReportKey, ServerTrust, Transport,
};
use portcullis_testkit::{CertificateBuilder, KeyAlgorithm};
use serde_json::{Map, Value, json};

/// The default class and the default address of Gateways.
pub fn defaults() -> Vec<Change> {
    let class = json!({"GatewayClass": "portcullis"});
    let mut changes: Vec<Change> = objects(&class).unwrap().into_iter().map(Change::Put).collect();
    changes.push(Change::Report(Report::DefaultAddresses(["10.0.0.1".parse().unwrap()].into())));
    changes
}

/// The store changes for a step's objects, removals and reports.
pub fn changes(given: &Value, reports: &Value, remove: &[String]) -> Result<Vec<Change>, String> {
    let mut changes = Vec::new();
    for key in remove {
        changes.extend([Change::Remove(key_of(key)?), Change::Retract(ReportKey::Refused(key_of(key)?))]);
    }
    for entry in given.as_array().into_iter().flatten() {
        if entry.get("rejected").is_some() {
            changes.extend(rejected(entry)?);
            continue;
        }
        for object in objects(entry)? {
            changes.extend([Change::Retract(ReportKey::Refused(object.key())), Change::Put(object)]);
        }
    }
    for (point, outcome) in reports.as_object().into_iter().flatten() {
        changes.push(Change::Report(report(point, outcome)?));
    }
    Ok(changes)
}

/// Parses `Kind/name` (in the namespace `default`) or `Kind/namespace/name`.
pub fn key_of(text: &str) -> Result<ObjectKey, String> {
    let (kind, name) = text.split_once('/').ok_or_else(|| format!("{text} must be Kind/name"))?;
    let kind = kind_of(kind)?;
    let (namespace, name) = name.split_once('/').unwrap_or(("default", name));
    Ok(ObjectKey::new(kind, namespace, name))
}

fn kind_of(name: &str) -> Result<Kind, String> {
    Kind::ALL
        .iter()
        .copied()
        .chain([Kind::Pod])
        .find(|kind| kind.as_str() == name)
        .ok_or_else(|| format!("unknown kind {name}"))
}

/// Parses one entry of a step's `reports`:
///
/// - `addresses: [IP…]`: the default addresses
/// - `published: [IP or name…]`: where clients reach them
/// - `unserved: [kind…]`: kinds that the cluster does not serve
/// - `watched: [namespace…]`: the only namespaces that are read
/// - `bundle versions: {kind: version or null…}`: the versions of the CRDs
/// - `GATEWAY allotted: [IP…]`: addresses assigned to the Gateway
/// - `GATEWAY taken: [IP…]`: addresses that it requests but that another Gateway has
/// - `GATEWAY services: [IP…]`: the cluster IPs of its Services
/// - `POLICY ancestors: [status entry…]`: of a BackendTLSPolicy, unless a kind is given
/// - `IP:port: bound|in use|not permitted|not local|refused`: the result of a bind
/// - the entries that [`fleet_report`] parses
fn report(point: &str, outcome: &Value) -> Result<Report, String> {
    let texts: Vec<&str> = outcome.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let ips = || {
        let addresses: Result<Arc<[IpAddr]>, _> = texts.iter().map(|text| text.parse()).collect();
        addresses.map_err(|_| format!("{point}: invalid IP address"))
    };
    match point.split_once(' ') {
        None if point == "addresses" => return Ok(Report::DefaultAddresses(ips()?)),
        None if point == "unserved" => {
            let kinds: Result<Arc<[Kind]>, String> = texts.iter().map(|text| kind_of(text)).collect();
            return Ok(Report::Unserved(kinds?));
        }
        None if point == "watched" => {
            return Ok(Report::WatchedNamespaces(Arc::new(texts.into_iter().map(Arc::from).collect())));
        }
        None if point == "published" => {
            return Ok(Report::Published(texts.iter().map(|text| published(text)).collect()));
        }
        Some(("oidc", "key")) => {
            return Ok(Report::OidcKey(
                outcome.as_str().map_or(Ok(OidcKey([1; 32])), |error| Err(error.into())),
            ));
        }
        Some(("acme", request)) => return acme_report(request, outcome),
        Some(("http-01", "challenges")) => return http_challenges(&texts),
        Some(("download", url)) => return Ok(download_report(url, outcome)),
        Some(("bundle", "versions")) => {
            let version =
                |(kind, version): (&String, &Value)| Ok((kind_of(kind)?, version.as_str().map(Arc::from)));
            let versions: Result<_, String> =
                outcome.as_object().into_iter().flatten().map(version).collect();
            return Ok(Report::BundleVersions(Arc::new(versions?)));
        }
        Some((policy, "ancestors")) => {
            let is_kind = policy.split('/').next().is_some_and(|kind| kind_of(kind).is_ok());
            let policy = if is_kind { policy.to_owned() } else { format!("BackendTLSPolicy/{policy}") };
            let policy = key_of(&policy)?;
            let entries = AncestorEntry::read(&json!({"ancestors": outcome}), &policy.namespace);
            return Ok(Report::Ancestors(policy, entries));
        }
        Some((gateway, "allotted")) => {
            return Ok(Report::Allotted(key_of(&format!("Gateway/{gateway}"))?, ips()?));
        }
        Some((gateway, "services")) => {
            return Ok(Report::InCluster(key_of(&format!("Gateway/{gateway}"))?, ips()?));
        }
        Some((gateway, "taken")) => return Ok(Report::Taken(key_of(&format!("Gateway/{gateway}"))?, ips()?)),
        _ => {}
    }
    if let Some((fleet, what)) = point.split_once(' ') {
        return fleet_report(fleet, what, outcome);
    }
    let (point, outcome) = bind(point, outcome)?;
    Ok(Report::Bind(point, outcome))
}

/// The JSON object at a URL, or the error if the outcome is a text, for the namespace `default`.
fn download_report(url: &str, outcome: &Value) -> Report {
    let request = DownloadRequest {
        namespace: "default".into(),
        source: DownloadSource::Document(url.into()),
        sha256: None,
        trust: ServerTrust::System,
        login: None,
        revision: None,
    };
    let outcome = match outcome.as_str() {
        Some(error) => DownloadOutcome::Failed(error.into()),
        None => DownloadOutcome::Done(Content::new(outcome.to_string().into_bytes())),
    };
    Report::Download(Arc::new(request), outcome)
}

/// The state of the certificate `HOSTNAME CHALLENGE` that the Gateway `gw` orders from `https://ca.test/`.
fn acme_report(request: &str, outcome: &Value) -> Result<Report, String> {
    let (hostname, challenge) = request.split_once(' ').ok_or("acme needs a hostname and a challenge")?;
    let request = AcmeRequest {
        gateway: key_of("Gateway/gw")?,
        hostname: hostname.into(),
        directory: "https://ca.test/".into(),
        trust: if challenge == "untrusted" { ServerTrust::Given(Vec::new()) } else { ServerTrust::System },
        email: None,
        external_account: None,
        challenge: match challenge {
            "http-01" => Some(AcmeChallenge::Http01),
            "tls-alpn-01" => Some(AcmeChallenge::TlsAlpn01),
            _ => None,
        },
    };
    let (chain, key) = certificate(&json!([hostname]).to_string(), None);
    let pem = KeyedChain((key + &chain).into());
    let state = AcmeState {
        certificate: (outcome["issued"] == true).then(|| pem.clone()),
        challenge_certificate: (outcome["validating"] == true).then_some(pem),
        error: outcome["error"].as_str().map(Arc::from),
    };
    Ok(Report::Acme(Arc::new(request), state))
}

/// A pending challenge of the Gateway `gw` for each hostname.
fn http_challenges(hostnames: &[&str]) -> Result<Report, String> {
    let gateway = key_of("Gateway/gw")?;
    let challenge = |hostname: &&str| HttpChallenge {
        gateway: gateway.clone(),
        hostname: (*hostname).into(),
        token: "token".into(),
        key_authorization: "token.thumbprint".into(),
    };
    Ok(Report::HttpChallenges(hostnames.iter().map(challenge).collect()))
}

/// Parses a report about the fleet `KIND/NAME`:
///
/// - `KIND/NAME awaits: text`: why it is pending
/// - `KIND/NAME unacknowledged: name`: a listener that no proxy has
/// - `KIND/NAME reached: [IP or name…]`: its external addresses
/// - `KIND/NAME binds: [IP…]`: its wildcard addresses
/// - `KIND/NAME load balancer: text`: its load balancer's error
/// - `KIND/NAME update: text`, `KIND/NAME rollout: text`: why its objects, or its pods, are not updated
/// - `KIND/NAME IP:port: …`: the result of a bind
/// - `KIND/NAME refused: [text…]`: the engine's errors, for an object of any kind
/// - `EnvoyPatchPolicy/NAME misses: text`: the resource that does not exist
fn fleet_report(fleet: &str, what: &str, outcome: &Value) -> Result<Report, String> {
    let fleet = key_of(fleet)?;
    let texts = outcome.as_array().into_iter().flatten().filter_map(Value::as_str);
    Ok(match what {
        "awaits" => Report::FleetAwaits(fleet, outcome.as_str().unwrap_or_default().into()),
        "unacknowledged" => {
            let listener = portcullis_store::listener_key(&fleet, outcome.as_str().unwrap_or_default());
            Report::FleetAwaits(listener, Arc::default())
        }
        "reached" => Report::FleetAddresses(fleet, texts.map(published).collect()),
        "binds" => Report::FleetWildcards(fleet, texts.filter_map(|ip| ip.parse().ok()).collect()),
        "load balancer" => Report::LoadBalancerError(fleet, outcome.as_str().unwrap_or_default().into()),
        "update" => Report::FleetUpdateError(fleet, outcome.as_str().unwrap_or_default().into()),
        "rollout" => Report::FleetUpdateError(
            portcullis_store::rollout_key(&fleet),
            outcome.as_str().unwrap_or_default().into(),
        ),
        "misses" => Report::PatchResourceMissing(fleet, outcome.as_str().unwrap_or_default().into()),
        "refused" => Report::EngineRefused(fleet, texts.map(Arc::from).collect()),
        point => {
            let (point, outcome) = bind(point, outcome)?;
            Report::FleetBind(fleet, point, outcome)
        }
    })
}

fn published(text: &str) -> PublishedAddress {
    match text.parse() {
        Ok(ip) => PublishedAddress::Ip(ip),
        Err(_) => PublishedAddress::Hostname(text.into()),
    }
}

fn bind(point: &str, outcome: &Value) -> Result<(BindPoint, BindOutcome), String> {
    let (point, transport) = match point.strip_suffix("/udp") {
        Some(point) => (point, Transport::Udp),
        None => (point, Transport::Tcp),
    };
    let address = point.parse().map_err(|_| format!("{point} must be IP:port"))?;
    let text = outcome.as_str().unwrap_or_default();
    let failure = match text {
        "bound" => None,
        "in use" => Some(BindFailure::InUse),
        "not permitted" => Some(BindFailure::NotPermitted),
        "not local" => Some(BindFailure::NotLocal),
        "refused" => Some(BindFailure::Refused),
        _ => return Err(format!("unknown bind outcome {text}")),
    };
    let message: Arc<str> = format!("{point} {text}").into();
    let outcome = failure.map_or(BindOutcome::Bound, |failure| BindOutcome::Failed { failure, message });
    Ok((BindPoint { transport, address }, outcome))
}

/// The objects for an entry such as `{Gateway: other/gw, created: 2026-01-01, listeners: […]}`. The first key is
/// the kind. `created`, `labels`, `generation`, `uid`, `annotations` and `owners` are metadata, `apiVersion` overrides
/// the default version, and the rest is the spec.
pub fn objects(entry: &Value) -> Result<Vec<Object>, String> {
    documents(entry)?.into_iter().map(admitted).collect()
}

/// The changes for an entry that admission must reject. `rejected: alone` also removes the stored object, and
/// `rejected: beside its last good version` keeps it.
fn rejected(entry: &Value) -> Result<Vec<Change>, String> {
    let mut entry = entry.clone();
    let how = entry.as_object_mut().and_then(|fields| fields.remove("rejected"));
    let written = documents(&entry)?.remove(0);
    let admitted = admit(written.clone());
    let key =
        admitted.key.filter(|_| admitted.object.is_none()).ok_or(format!("{written} is not rejected"))?;
    let removal = (how == Some(json!("alone"))).then(|| Change::Remove(key.clone()));
    let error = Arc::new(AdmissionError { diagnostics: admitted.diagnostics, written });
    Ok(removal.into_iter().chain([Change::Report(Report::Refused(key, error))]).collect())
}

/// The manifests of the [`objects`] of an entry, before admission.
pub fn documents(entry: &Value) -> Result<Vec<Value>, String> {
    let fields = entry.as_object().ok_or("an object must be a mapping")?;
    let named = fields.iter().find(|(key, _)| kind_of(key).is_ok());
    let (kind, name) = named.ok_or_else(|| format!("no kind is named in {entry}"))?;
    let key = key_of(&format!("{kind}/{}", name.as_str().unwrap_or_default()))?;
    let mut spec = fields.clone();
    spec.remove(kind);
    let mut metadata = Map::new();
    metadata.insert("name".to_owned(), json!(*key.name));
    if key.kind.is_namespaced() {
        metadata.insert("namespace".to_owned(), json!(*key.namespace));
    }
    for (short, long) in [
        ("created", "creationTimestamp"),
        ("labels", "labels"),
        ("generation", "generation"),
        ("uid", "uid"),
        ("annotations", "annotations"),
        ("owners", "ownerReferences"),
    ] {
        if let Some(value) = spec.remove(short) {
            let date = value.as_str().filter(|text| short == "created" && text.len() == 10);
            let value = date.map_or(value.clone(), |date| json!(format!("{date}T00:00:00Z")));
            metadata.insert(long.to_owned(), value);
        }
    }
    let mut extra = Vec::new();
    let version = spec.remove("apiVersion").unwrap_or_else(|| json!(key.kind.api_version()));
    let mut object = json!({"apiVersion": version, "kind": key.kind.as_str(), "metadata": metadata});
    fill(&key, &mut spec, &mut object, &mut extra)?;
    Ok([object].into_iter().chain(extra).collect())
}

fn fill(
    key: &ObjectKey,
    spec: &mut Map<String, Value>,
    object: &mut Value,
    extra: &mut Vec<Value>,
) -> Result<(), String> {
    match key.kind {
        Kind::GatewayClass => {
            spec.entry("controllerName").or_insert(json!("portcullis.dev/gateway-controller"));
        }
        Kind::Gateway => {
            spec.entry("gatewayClassName").or_insert(json!("portcullis"));
        }
        Kind::Service => {
            if let Some(endpoints) = spec.remove("endpoints") {
                extra.push(slice(key, &endpoints));
            }
            let ports = spec.get("ports").and_then(Value::as_array).cloned().unwrap_or_default();
            let named = ports.len() > 1;
            let port = |port: Value| match port {
                Value::Number(port) if named => json!({"name": format!("p{port}"), "port": port}),
                Value::Number(port) => json!({"port": port}),
                port => port,
            };
            spec.insert("ports".to_owned(), ports.into_iter().map(port).collect());
        }
        Kind::Secret => {
            fill_secret(spec, object);
            merge(object, std::mem::take(spec));
        }
        Kind::ConfigMap => {
            if let Some(names) = spec.remove("authority") {
                spec.insert("data".to_owned(), json!({"ca.crt": certificate(&names.to_string(), None).0}));
            }
            merge(object, std::mem::take(spec));
        }
        Kind::ClusterTrustBundle => {
            if let Some(names) = spec.remove("authority") {
                spec.insert("trustBundle".to_owned(), json!(certificate(&names.to_string(), None).0));
            }
        }
        Kind::Pod => {
            if let Some(time) = spec.remove("deleted") {
                object["metadata"]["deletionTimestamp"] = time;
            }
            object["status"] = Value::Object(std::mem::take(spec));
        }
        Kind::EndpointSlice | Kind::Namespace => merge(object, std::mem::take(spec)),
        _ => {}
    }
    if !spec.is_empty() {
        object["spec"] = Value::Object(std::mem::take(spec));
    }
    Ok(())
}

fn fill_secret(spec: &mut Map<String, Value>, object: &mut Value) {
    if let Some(names) = spec.remove("certificate") {
        let until = spec.remove("until").and_then(|date| Some(date.as_str()?.to_owned()));
        let key = if spec.remove("ed25519").is_some() { KeyAlgorithm::Ed25519 } else { KeyAlgorithm::P256 };
        let (chain, mut secret) = certificate_with_key(&names.to_string(), until.as_deref(), key);
        if let Some(names) = spec.remove("keyOf") {
            secret = certificate(&names.to_string(), None).1;
        }
        object["type"] = json!("kubernetes.io/tls");
        object["stringData"] = json!({"tls.crt": chain, "tls.key": secret});
    }
    if let Some(names) = spec.remove("authority") {
        object["stringData"]["ca.crt"] = json!(certificate(&names.to_string(), None).0);
    }
}

fn merge(object: &mut Value, fields: Map<String, Value>) {
    for (key, value) in fields {
        object[key] = value;
    }
}

/// An EndpointSlice for `endpoints: ["10.0.0.2:8080", …]` of a Service with one port.
fn slice(service: &ObjectKey, endpoints: &Value) -> Value {
    let texts: Vec<&str> = endpoints.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let split =
        |text: &&str| text.rsplit_once(':').map(|(ip, port)| (ip.to_owned(), port.parse::<u16>().unwrap()));
    let pairs: Vec<(String, u16)> = texts.iter().filter_map(split).collect();
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {
            "name": format!("{}-1", service.name), "namespace": *service.namespace,
            "labels": {"kubernetes.io/service-name": *service.name},
        },
        "ports": [{"port": pairs.first().map_or(0, |(_, port)| *port), "protocol": "TCP", "name": ""}],
        "endpoints": pairs.iter().map(|(ip, _)| json!({"addresses": [ip]})).collect::<Vec<_>>(),
    })
}

/// A self-signed certificate, valid until `until`, and its key. The same names give the same certificate.
fn certificate(names: &str, until: Option<&str>) -> (String, String) {
    certificate_with_key(names, until, KeyAlgorithm::P256)
}

fn certificate_with_key(names: &str, until: Option<&str>, key: KeyAlgorithm) -> (String, String) {
    static CACHE: OnceLock<Mutex<BTreeMap<String, (String, String)>>> = OnceLock::new();
    let mut cache = CACHE.get_or_init(Mutex::default).lock().unwrap();
    let make = || {
        let list: Vec<String> = serde_json::from_str(names).unwrap();
        let mut builder = CertificateBuilder::new(&list.iter().map(String::as_str).collect::<Vec<_>>());
        if let Some(until) = until {
            let mut parts = until.split('-').map(|part| part.parse::<u16>().unwrap());
            let mut part = || parts.next().unwrap();
            let (year, month, day) = (part(), part(), part());
            let (month, day) = (u8::try_from(month).unwrap(), u8::try_from(day).unwrap());
            builder = builder.not_after(i32::from(year), month, day);
        }
        let generated = builder.key(key).self_signed();
        (generated.certificate, generated.key)
    };
    cache.entry(format!("{names} {until:?} {key:?}")).or_insert_with(make).clone()
}

fn admitted(object: Value) -> Result<Object, String> {
    let text = object.to_string();
    if object["kind"] == Kind::Pod.as_str() {
        return Ok(Pod::read(&object).into());
    }
    let admitted = admit(object);
    let why: Vec<String> = admitted.diagnostics.iter().map(ToString::to_string).collect();
    admitted.object.ok_or_else(|| format!("{text} is rejected: {}", why.join("; ")))
}
