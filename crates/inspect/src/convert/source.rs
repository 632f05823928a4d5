//! Resolves the Ingresses of a class on a Gateway of their own, so that their rules have nothing but their own settings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::admission::admit;
use portcullis_api::ingress::{
    Annotation, CONFIG_MAP_ANNOTATION, CONTROLLER, DEFAULT_BACKEND_ANNOTATION, Ingress, IngressClass,
    class_config_map, is_default_class, named_gateway,
};
use portcullis_api::{Kind, Object, ObjectKey, Severity};
use portcullis_controller_core::FatalError;
use portcullis_model::{HostPattern, Listener, Route};
use portcullis_resolve::{Engine, Resolved, resolve};
use portcullis_store::{Change, Store};
use serde_json::{Value, json};

use super::output::manifest;
use super::{Conversion, ConvertOptions};
use crate::Offline;
use crate::offline::placeholders_for_hosts;

/// The name of the objects that only the analysis has.
const ANALYSIS: &str = "portcullis-convert";
/// The warning that a certificate is not valid for its host, which a placeholder need not be.
const CERTIFICATE_UNUSABLE: &str = "PC0906";

/// The kinds that decide what an Ingress means.
const ANALYZED_KINDS: [Kind; 5] =
    [Kind::Service, Kind::Secret, Kind::ConfigMap, Kind::Namespace, Kind::BackendTlsPolicy];

pub(super) struct Source<'i> {
    pub(super) input: &'i Offline,
    /// The Gateway that the routes are for.
    pub(super) gateway: ObjectKey,
    class_name: String,
    /// Those of the class, with every setting of the ConfigMap in effect.
    class_annotations: BTreeMap<String, String>,
    store: Store,
    pub(super) resolved: Resolved,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scheme {
    Http,
    Https,
}

/// What the Ingresses of one host resolve to.
#[derive(Default)]
pub(super) struct HostRoutes<'s> {
    pub(super) http: Vec<&'s Arc<Route>>,
    pub(super) https: Vec<&'s Arc<Route>>,
}

impl Scheme {
    /// As a listener names it.
    pub(super) fn protocol(self) -> &'static str {
        match self {
            Scheme::Http => "HTTP",
            Scheme::Https => "HTTPS",
        }
    }
}

impl<'s> HostRoutes<'s> {
    pub(super) fn namespaces(&self) -> BTreeSet<&'s Arc<str>> {
        self.http.iter().chain(&self.https).copied().map(|route| &route.origin.namespace).collect()
    }
}

/// Where the chart and the manifests of ingress-nginx put it.
pub(super) fn usual_config_map() -> ObjectKey {
    ObjectKey::new(Kind::ConfigMap, "ingress-nginx", "ingress-nginx-controller")
}

impl<'i> Source<'i> {
    pub(super) fn resolve(
        input: &'i Offline,
        options: &ConvertOptions,
        conversion: &mut Conversion,
    ) -> Result<Source<'i>, FatalError> {
        if let Some(error) = input.admission.iter().find(|found| found.severity() == Severity::Error) {
            let message = format!("the input has an error, which may hide a protection: {}", error.message);
            return Err(FatalError::new(message).hint("`portcullis check` shows where"));
        }
        let class = match input.store.get(&ObjectKey::new(Kind::IngressClass, "", options.class.as_str())) {
            Some(Object::IngressClass(class)) => Arc::clone(class),
            _ => Arc::default(),
        };
        let gateway = options.gateway.clone().or_else(|| named_gateway(&class));
        let mut source = Source {
            input,
            gateway: gateway
                .unwrap_or_else(|| ObjectKey::new(Kind::Gateway, "default", options.class.as_str())),
            class_name: options.class.clone(),
            class_annotations: class_annotations(input, options, &class, conversion)?,
            store: Store::new(),
            resolved: Resolved::default(),
        };
        source.fill_store(is_default_class(&class), conversion)?;
        source.resolved = resolve(&source.store, &Engine::native_from_files().assuming_bound());
        source.report_diagnostics(conversion);
        Ok(source)
    }

    fn fill_store(&mut self, is_default: bool, conversion: &mut Conversion) -> Result<(), FatalError> {
        let mut changes = Vec::new();
        for object in self.input.store.objects() {
            match object {
                Object::Ingress(ingress) => {
                    if *ingress.class == *self.class_name || (ingress.class.is_empty() && is_default) {
                        changes.push(Change::Put(without_fallback(object)));
                    } else {
                        let difference =
                            "it has another class or none, so its paths and protections are left out";
                        conversion.differs(object.key(), difference);
                    }
                }
                _ if ANALYZED_KINDS.contains(&object.kind()) => changes.push(Change::Put(object.clone())),
                _ => {}
            }
        }
        // The settings of an Ingress in the Gateway's namespace cover the other namespaces of its host.
        let gateway = ObjectKey::new(Kind::Gateway, &self.gateway.namespace, ANALYSIS);
        changes.extend(put(analysis_gateway(&gateway)));
        changes.extend(put(self.class_for(&gateway)));
        self.store.apply(changes);
        let mut placeholders = placeholders_for_hosts(&self.store)?;
        // A missing ConfigMap may have protections.
        placeholders.retain(|object| object.kind() != Kind::ConfigMap);
        self.store.apply(placeholders.into_iter().map(Change::Put));
        Ok(())
    }

    /// The IngressClass, if this Gateway served it.
    pub(super) fn class_for(&self, gateway: &ObjectKey) -> Value {
        let parameters = json!({
            "apiGroup": Kind::Gateway.group(), "kind": "Gateway", "name": &*gateway.name,
            "scope": "Namespace", "namespace": &*gateway.namespace,
        });
        json!({
            "apiVersion": Kind::IngressClass.api_version(), "kind": "IngressClass",
            "metadata": {"name": self.class_name, "annotations": self.class_annotations},
            "spec": {"controller": CONTROLLER, "parameters": parameters},
        })
    }

    /// The Ingresses of the class, as they are written.
    pub(super) fn ingresses(&self) -> impl Iterator<Item = (ObjectKey, &Ingress)> {
        self.analyzed_ingresses().filter_map(|object| match self.input.store.get(&object.key())? {
            Object::Ingress(ingress) => Some((object.key(), &**ingress)),
            _ => None,
        })
    }

    /// The same, without the annotations that the analysis leaves out.
    pub(super) fn analyzed_ingresses(&self) -> impl Iterator<Item = &Object> {
        self.store.list(Kind::Ingress)
    }

    pub(super) fn listener(&self, scheme: Scheme) -> Option<&Arc<Listener>> {
        let mut all = self.resolved.model.ports.values().flat_map(|port| &port.listeners);
        all.find(|listener| listener.protocol.as_str() == scheme.protocol())
    }

    fn routes(&self, scheme: Scheme) -> impl Iterator<Item = &Arc<Route>> {
        self.listener(scheme).into_iter().flat_map(|listener| &listener.routes)
    }

    /// The hosts and aliases of all Ingresses, with repetitions.
    pub(super) fn hostnames(&self) -> impl Iterator<Item = &HostPattern> {
        self.routes(Scheme::Http).flat_map(|route| &route.hostnames)
    }

    /// An alias is a host of its own.
    pub(super) fn hosts(&self) -> BTreeMap<&HostPattern, HostRoutes<'_>> {
        let mut hosts: BTreeMap<&HostPattern, HostRoutes<'_>> = BTreeMap::new();
        for route in self.routes(Scheme::Http) {
            for host in &route.hostnames {
                hosts.entry(host).or_default().http.push(route);
            }
        }
        for route in self.routes(Scheme::Https) {
            for host in &route.hostnames {
                hosts.entry(host).or_default().https.push(route);
            }
        }
        hosts
    }

    /// What serving the Ingresses would lose, the routes lose too.
    fn report_diagnostics(&self, conversion: &mut Conversion) {
        for (key, diagnostics) in &self.resolved.diagnostics {
            if !matches!(key.kind, Kind::Ingress | Kind::IngressClass) {
                continue;
            }
            for found in diagnostics.iter() {
                if found.severity() > Severity::Info && found.rule.code != CERTIFICATE_UNUSABLE {
                    conversion.differs(found.object.as_ref().unwrap_or(key), &found.message);
                }
            }
        }
        for (key, _) in self.ingresses().filter(|(_, ingress)| ingress.has(Annotation::DefaultBackend)) {
            conversion.differs(key, "default-backend is left out, with its error pages");
        }
    }
}

/// Adds a manifest to a store, if it is valid.
pub(super) fn put(manifest: Value) -> Option<Change> {
    admit(manifest).object.map(Change::Put)
}

fn class_annotations(
    input: &Offline,
    options: &ConvertOptions,
    class: &IngressClass,
    conversion: &mut Conversion,
) -> Result<BTreeMap<String, String>, FatalError> {
    let mut annotations = class.metadata.annotations.clone().unwrap_or_default();
    for flag in ["portcullis.dev/configure-gateway", "portcullis.dev/external-names"] {
        annotations.insert(flag.to_owned(), "true".to_owned());
    }
    if annotations.remove(DEFAULT_BACKEND_ANNOTATION).is_some() {
        conversion.differs("every host", "the class's default backend is left out, with its error pages");
    }
    let usual = || Some(usual_config_map()).filter(|key| input.store.get(key).is_some());
    let Some(key) = options.config_map.clone().or_else(|| class_config_map(class)).or_else(usual) else {
        let difference =
            "no ConfigMap was read, so its defaults and protections are missing: name it with --config-map";
        conversion.differs("every host", difference);
        return Ok(annotations);
    };
    if input.store.get(&key).is_none() {
        return Err(not_in_input(&key));
    }
    annotations.insert(CONFIG_MAP_ANNOTATION.to_owned(), format!("{}/{}", key.namespace, key.name));
    Ok(annotations)
}

/// Which backend `default-backend` leaves depends on the moment.
fn without_fallback(object: &Object) -> Object {
    let mut object = object.clone();
    if let Some(annotations) = &mut object.metadata_mut().annotations
        && annotations.remove("nginx.ingress.kubernetes.io/default-backend").is_some()
    {
        annotations.remove("nginx.ingress.kubernetes.io/custom-http-errors");
    }
    object
}

pub(super) fn config_data<'i>(
    input: &'i Offline,
    key: &ObjectKey,
) -> Result<impl Iterator<Item = (&'i String, &'i String)> + use<'i>, FatalError> {
    match input.store.get(key) {
        Some(Object::ConfigMap(map)) => Ok(map.data.iter().flatten()),
        _ => Err(not_in_input(key)),
    }
}

fn not_in_input(key: &ObjectKey) -> FatalError {
    FatalError::new(format!("{key} is not in the input"))
}

fn analysis_gateway(key: &ObjectKey) -> Value {
    let all = json!({"namespaces": {"from": "All"}});
    let spec = json!({"gatewayClassName": ANALYSIS, "listeners": [
        {"name": "http", "protocol": "HTTP", "port": 80, "allowedRoutes": all},
        {"name": "https", "protocol": "HTTPS", "port": 443, "allowedRoutes": all, "tls": {"certificateRefs": [{"name": ANALYSIS}]}},
        {"name": "tls", "protocol": "TLS", "port": 8443, "tls": {"mode": "Passthrough"}, "allowedRoutes": {
            "namespaces": {"from": "All"}, "kinds": [{"group": Kind::Ingress.group(), "kind": "Ingress"}],
        }},
    ]});
    manifest(key, spec)
}
