//! The objects that pods depend on: a ServiceAccount, and a ConfigMap with Envoy's bootstrap.

use std::collections::BTreeMap;

use serde_json::json;

use super::manifest::{ManifestBuilder, ObjectOverrides, Resource};
use super::program::{BOOTSTRAP_FILE, Program};
use super::{Fleet, PodInputs};

/// Adds the ServiceAccount and, for Envoy, the ConfigMap.
pub(super) fn add(fleet: &Fleet, inputs: &PodInputs, builder: &mut ManifestBuilder) {
    let account = fleet.kubernetes().and_then(|settings| settings.service_account.as_ref());
    let overrides = ObjectOverrides {
        field: "envoyServiceAccount",
        name: account.and_then(|account| account.name.as_deref()),
        ..ObjectOverrides::default()
    };
    // Proxies never call the API server, so they get no token that could be stolen.
    let fields = json!({"automountServiceAccountToken": false});
    builder.add(fleet, Resource::ServiceAccount, &overrides, fields);

    if let Program::Envoy(envoy) = &inputs.program {
        let files = envoy.files.iter().map(|(name, text)| (*name, text.as_str()));
        let data: BTreeMap<&str, &str> = files.chain([(BOOTSTRAP_FILE, envoy.bootstrap.as_str())]).collect();
        let fields = json!({ "data": data });
        builder.add(fleet, Resource::ConfigMap, &ObjectOverrides::default(), fields);
    }
}

impl Fleet {
    /// The name of the ServiceAccount of the fleet's pods.
    pub(super) fn service_account(&self) -> String {
        let account = self.kubernetes().and_then(|settings| settings.service_account.as_ref());
        account.and_then(|account| account.name.as_deref()).map_or_else(|| self.name(), str::to_owned)
    }
}
