//! Loads CA certificates from ConfigMaps, Secrets and ClusterTrustBundles.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::CaBundle;

use crate::memo::Query;
use crate::origin::origin;
use crate::view::View;

/// The key that holds CA certificates in a ConfigMap or Secret.
pub(crate) const CA_KEY: &str = "ca.crt";

/// The kind with this group and name, if it can hold CA certificates and the cluster serves it.
pub(crate) fn kind_of(view: &View<'_>, group: &str, kind: &str) -> Option<Kind> {
    let known = Kind::of_reference(group, kind)?;
    let can_hold_cas = matches!(known, Kind::ConfigMap | Kind::Secret | Kind::ClusterTrustBundle);
    (can_hold_cas && view.is_served(known)).then_some(known)
}

/// Query: the CA certificates in an object, or why they cannot be loaded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CaBundleOf {
    pub(crate) object: ObjectKey,
}

impl Query for CaBundleOf {
    type Value = Result<Arc<CaBundle>, String>;

    fn compute(&self, view: &View<'_>) -> Result<Arc<CaBundle>, String> {
        let pem = entry(view, &self.object, CA_KEY)?;
        CaBundle::parse(origin(&self.object), &pem)
            .map(Arc::new)
            .map_err(|error| format!("{} cannot be used: {error}", self.object))
    }
}

/// The value of a key of a ConfigMap or Secret. A ClusterTrustBundle has only CA certificates.
pub(crate) fn entry(view: &View<'_>, object: &ObjectKey, key: &str) -> Result<Vec<u8>, String> {
    let missing = || format!("{object} does not exist");
    let no_entry = || format!("{object} has no {key}");
    match object.kind {
        Kind::ConfigMap => {
            let map = view.config_map(object).ok_or_else(missing)?;
            let text = map.data.as_ref().and_then(|data| data.get(key)).map(|text| text.clone().into());
            let bytes = map.binary_data.as_ref().and_then(|data| data.get(key));
            text.or_else(|| bytes.map(|bytes| bytes.0.clone())).ok_or_else(no_entry)
        }
        Kind::Secret => {
            let secret = view.secret(object).ok_or_else(missing)?;
            secret.get(key).map(<[u8]>::to_vec).ok_or_else(no_entry)
        }
        Kind::ClusterTrustBundle if key == CA_KEY => {
            let bundle = view.cluster_trust_bundle(object).ok_or_else(missing)?;
            Ok(bundle.spec.trust_bundle.clone().into())
        }
        _ => Err(format!("{object} is not a kind that can hold {key}")),
    }
}
