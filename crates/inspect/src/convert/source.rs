//! Resolves the Ingresses of a class on a Gateway of their own, so that their rules have nothing but their own settings.

use std::sync::Arc;

use portcullis_api::admission::admit;
use portcullis_api::ingress::{
    Annotation, CONFIG_MAP_ANNOTATION, CONTROLLER, Ingress, IngressClass, class_config_map, is_default_class,
    named_gateway,
};
use portcullis_api::{Kind, Object, ObjectKey, Severity};
use portcullis_controller_core::FatalError;
use portcullis_model::Listener;
use portcullis_resolve::{Engine, Resolved, resolve};
use portcullis_store::{Change, Store};
use serde_json::{Value, json};

use super::output::manifest;
use super::{Conversion, ConvertOptions};
use crate::Offline;
use crate::offline::placeholders;

/// The name of the objects that only the analysis has.
const ANALYSIS: &str = "portcullis-convert";
/// The warning that a certificate is not valid for its host, which no placeholder is.
const CERTIFICATE_UNUSABLE: &str = "PC0906";

pub(super) struct Source<'i> {
    pub(super) input: &'i Offline,
    /// The Gateway that the routes are for.
    pub(super) gateway: ObjectKey,
    store: Store,
    pub(super) resolved: Resolved,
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
        let usual = || Some(usual_config_map()).filter(|key| input.store.get(key).is_some());
        let config_map = options.config_map.clone().or_else(|| class_config_map(&class)).or_else(usual);
        match &config_map {
            Some(key) => _ = config_data(input, key)?,
            None => conversion.differs("every host", "no ConfigMap was read, so its defaults and protections are missing: name it with --config-map"),
        }
        let is_ours = |ingress: &Ingress| {
            *ingress.class == *options.class || (ingress.class.is_empty() && is_default_class(&class))
        };
        let needed = input.store.objects().filter(|object| match object {
            Object::Ingress(ingress) if !is_ours(ingress) => {
                conversion.differs(
                    object.key(),
                    "it has another class or none, so its paths and protections are left out",
                );
                false
            }
            _ => matches!(
                object.kind(),
                Kind::Ingress
                    | Kind::Service
                    | Kind::Secret
                    | Kind::ConfigMap
                    | Kind::Namespace
                    | Kind::BackendTlsPolicy
            ),
        });
        let own = analysis_objects(&options.class, &class, config_map)
            .into_iter()
            .filter_map(|value| admit(value).object);
        let mut store = Store::new();
        store.apply(needed.map(without_fallback).chain(own).map(Change::Put));
        store.apply(
            placeholders(&store)?
                .into_iter()
                .filter(|object| object.kind() != Kind::ConfigMap)
                .map(Change::Put),
        );
        let gateway = options.gateway.clone().or_else(|| named_gateway(&class));
        let gateway =
            gateway.unwrap_or_else(|| ObjectKey::new(Kind::Gateway, "default", options.class.as_str()));
        let source = Source {
            input,
            gateway,
            resolved: resolve(&store, &Engine::native_from_files().assuming_bound()),
            store,
        };
        source.report_diagnostics(conversion);
        Ok(source)
    }

    pub(super) fn ingresses(&self) -> impl Iterator<Item = (ObjectKey, &Ingress)> {
        self.store.list(Kind::Ingress).filter_map(|object| match self.input.store.get(&object.key())? {
            Object::Ingress(ingress) => Some((object.key(), &**ingress)),
            _ => None,
        })
    }

    /// The listener with or without TLS.
    pub(super) fn listener(&self, is_tls: bool) -> Option<&Arc<Listener>> {
        let mut all = self.resolved.model.ports.values().flat_map(|port| &port.listeners);
        all.find(|listener| listener.port == if is_tls { 443 } else { 80 })
    }

    /// What serving the Ingresses would lose, the routes lose too.
    fn report_diagnostics(&self, conversion: &mut Conversion) {
        let ours = self
            .resolved
            .diagnostics
            .iter()
            .filter(|(key, _)| matches!(key.kind, Kind::Ingress | Kind::IngressClass));
        for (key, all) in ours {
            let shown = all
                .iter()
                .filter(|found| found.severity() > Severity::Info && found.rule.code != CERTIFICATE_UNUSABLE);
            shown.for_each(|found| conversion.differs(found.object.as_ref().unwrap_or(key), &found.message));
        }
        for (key, _) in self.ingresses().filter(|(_, ingress)| ingress.has(Annotation::DefaultBackend)) {
            conversion.differs(key, "default-backend is left out, with its error pages");
        }
    }
}

/// Which backend `default-backend` leaves depends on the moment.
fn without_fallback(object: &Object) -> Object {
    let mut object = object.clone();
    if object.kind() == Kind::Ingress
        && let Some(annotations) = &mut object.metadata_mut().annotations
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
        _ => Err(FatalError::new(format!("{key} is not in the input"))),
    }
}

fn analysis_objects(name: &str, class: &IngressClass, config_map: Option<ObjectKey>) -> [Value; 2] {
    let all = json!({"namespaces": {"from": "All"}});
    let gateway = json!({"gatewayClassName": ANALYSIS, "listeners": [
        {"name": "http", "protocol": "HTTP", "port": 80, "allowedRoutes": all},
        {"name": "https", "protocol": "HTTPS", "port": 443, "allowedRoutes": all, "tls": {"certificateRefs": [{"name": ANALYSIS}]}},
        {"name": "tls", "protocol": "TLS", "port": 8443, "tls": {"mode": "Passthrough"}, "allowedRoutes": {
            "namespaces": {"from": "All"}, "kinds": [{"group": Kind::Ingress.group(), "kind": "Ingress"}],
        }},
    ]});
    let mut annotations = class.metadata.annotations.clone().unwrap_or_default();
    annotations.extend(
        ["configure-gateway", "external-names"]
            .map(|flag| (format!("portcullis.dev/{flag}"), "true".to_owned())),
    );
    annotations.extend(
        config_map.map(|key| (CONFIG_MAP_ANNOTATION.to_owned(), format!("{}/{}", key.namespace, key.name))),
    );
    let class = json!({
        "apiVersion": Kind::IngressClass.api_version(), "kind": "IngressClass", "metadata": {"name": name, "annotations": annotations},
        "spec": {"controller": CONTROLLER, "parameters": {"apiGroup": Kind::Gateway.group(), "kind": "Gateway", "name": ANALYSIS}},
    });
    [manifest(&ObjectKey::new(Kind::Gateway, "default", ANALYSIS), gateway), class]
}
