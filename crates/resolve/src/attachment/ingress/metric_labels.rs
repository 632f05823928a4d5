//! The labels of rules in the `nginx_ingress_controller_*` metrics, if the class asks for those.

use std::sync::Arc;

use portcullis_api::ingress::{BackendPort, IngressBackend, IngressPath};
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{CanaryLabel, NginxMetricLabels};

use super::canary::is_same_path;
use super::hosts::Host;
use super::reader::AnnotationReader;
use super::schemes::HostRule;
use crate::base::origin::origin;

/// Gives the metric labels of a path to those `rules` that have none yet. Does nothing unless the class asks for these
/// metrics. If `path` is `None`, the rules are labelled with the path `/` and the Ingress's default backend.
pub(super) fn label_rules<'r>(
    reader: &AnnotationReader<'_>,
    host: &Host,
    path: Option<&IngressPath>,
    rules: impl IntoIterator<Item = &'r mut HostRule>,
) {
    let Some(controller_class) = &reader.class.metrics_class else { return };

    let backend = path.map(|path| &path.backend).or(reader.ingress.default_backend.as_ref());

    // The label `service` is empty if the backend is missing, or is not a Service.
    let service = match backend {
        Some(IngressBackend::Service(name, _)) => Arc::clone(name),
        Some(IngressBackend::Other) | None => Arc::default(),
    };

    // A canary is an Ingress that takes a share of this path's requests. The proxy recognizes those requests only by the
    // Service that they go to. So a canary with the same Service as the main backend cannot be labelled.
    let mut canaries = path.map_or_default(|path| canary_labels(reader, host, path));
    canaries
        .retain(|canary| canary.service.name != service || canary.service.namespace != reader.key.namespace);

    // ingress-nginx calls the host that matches all names `_`.
    let labels = Arc::new(NginxMetricLabels {
        controller_class: Arc::clone(controller_class),
        host: if host.name.is_empty() { "_".into() } else { Arc::clone(&host.name) },
        path: path.map_or_else(|| "/".into(), |path| Arc::clone(&path.path)),
        service,
        canaries,
    });
    for rule in rules {
        rule.metric_labels.get_or_insert_with(|| Arc::clone(&labels));
    }
}

/// The labels of the canaries that have `path` on `host`.
fn canary_labels(reader: &AnnotationReader<'_>, host: &Host, path: &IngressPath) -> Vec<CanaryLabel> {
    let mut labels = Vec::new();
    for (key, _) in &host.shared.canaries {
        let Some(ingress) = reader.validator.view.ingress(key) else { continue };
        let same_path = ingress.paths_of(&host.name).find(|(_, other)| is_same_path(path, other));
        let Some((_, same_path)) = same_path else { continue };
        let IngressBackend::Service(name, port) = &same_path.backend else { continue };

        let label_value = match port {
            BackendPort::Number(port) => format!("{}-{name}-{port}", key.namespace),
            BackendPort::Name(port) => format!("{}-{name}-{port}", key.namespace),
        };
        let service = ObjectKey::new(Kind::Service, &key.namespace, Arc::clone(name));
        labels.push(CanaryLabel { service: origin(&service), value: label_value.into() });
    }
    labels
}
