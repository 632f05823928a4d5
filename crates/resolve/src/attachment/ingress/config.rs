//! The entries of ingress-nginx's ConfigMap.

use std::collections::BTreeMap;

use portcullis_api::ingress::ConfigKey;
use portcullis_api::k8s_openapi::api::core::v1::ConfigMap;

use super::reader::parse_flag;

/// The entries that are not empty, without the spaces around their values.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NginxConfig(BTreeMap<String, String>);

impl NginxConfig {
    pub(super) fn new(map: &ConfigMap) -> NginxConfig {
        let entries = map.data.iter().flatten().map(|(name, value)| (name.clone(), value.trim().to_owned()));
        NginxConfig(entries.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub(super) fn get(&self, key: ConfigKey) -> Option<&str> {
        self.0.get(key.name()).map(String::as_str)
    }

    pub(super) fn has(&self, key: ConfigKey) -> bool {
        self.get(key).is_some()
    }

    /// Whether a flag is set to true.
    pub(super) fn is_on(&self, key: ConfigKey) -> bool {
        self.get(key).and_then(parse_flag) == Some(true)
    }

    /// Also those with unknown keys.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}
