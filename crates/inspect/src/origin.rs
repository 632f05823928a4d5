//! Conversions to `Origin`, the type with which the proxy's configuration (the *model*) names a Kubernetes object.

use portcullis_api::ObjectKey;
use portcullis_model::Origin;

/// The model's name for an object.
pub fn origin(key: &ObjectKey) -> Origin {
    Origin { kind: key.kind.as_str().into(), namespace: key.namespace.clone(), name: key.name.clone() }
}

/// The object that a text names as `KIND/NAMESPACE/NAME`.
pub fn parse_origin(text: &str) -> Option<Origin> {
    let (kind, rest) = text.split_once('/')?;
    let (namespace, name) = rest.split_once('/')?;
    Some(Origin { kind: kind.into(), namespace: namespace.into(), name: name.into() })
}
