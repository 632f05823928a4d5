//! Describes the endpoint picker of an InferencePool for `explain`. The picker is an external service that the proxy
//! asks which of the pool's pods should get each request.

use portcullis_model::{EndpointPicker, Model, Reason, WeightedBackend};

use super::explanation::{Object, PickerTls, PickerView};

/// Describes a picker without its TLS, which is a setting of its cluster.
pub(super) fn view(picker: &EndpointPicker) -> PickerView {
    PickerView {
        object: Object::from_origin(&picker.origin),
        port: picker.cluster.endpoints.port,
        fail_open: picker.fail_open,
        tls: None,
    }
}

/// Describes a picker with the TLS that its cluster has in `model`.
pub(super) fn view_in(model: &Model, picker: &EndpointPicker) -> PickerView {
    let tls = model.clusters.get(&picker.cluster).map(|cluster| PickerTls::of(cluster.tls.as_deref()));
    PickerView { tls, ..view(picker) }
}

/// The status, reason and message of the local reply if a backend needs a picker that has no endpoints.
pub(super) fn failure(model: &Model, backend: &WeightedBackend) -> Option<(u16, &'static str, String)> {
    let picker = backend.required_picker()?;
    let picker_endpoints = model.endpoints.get(&picker.cluster.endpoints);
    if picker_endpoints.is_some_and(|endpoints| !endpoints.endpoints.is_empty()) {
        return None;
    }

    let message = "its endpoint picker has no available endpoint".to_owned();
    Some((EndpointPicker::STATUS_ON_ERROR, Reason::PickerFailed.as_str(), message))
}
