//! Compares the statuses in the cluster with those of a fresh resolution, which `portcullis status` makes.

use std::collections::{BTreeMap, BTreeSet};

use kube::Client;
use portcullis_api::Kind;
use serde_json::{Map, Value, json};

use super::objects::{self, Key};
use crate::controller::fixture::Fixture;

/// The kinds of the test's objects that have a status.
const KINDS: [Kind; 5] =
    [Kind::GatewayClass, Kind::Gateway, Kind::HttpRoute, Kind::SecurityPolicy, Kind::EnvoyProxy];

/// The facts of each object's status.
pub(super) struct Statuses(BTreeMap<Key, BTreeSet<String>>);

impl Statuses {
    pub(super) fn resolve(fixture: &Fixture) -> Result<Self, String> {
        let mut command = std::process::Command::new(&fixture.program);
        command.args(["status", "--output=json", "--kubeconfig"]).arg(fixture.cluster.kubeconfig());
        let output = command.output().unwrap();
        let list: Value = serde_json::from_slice(&output.stdout)
            .map_err(|_| format!("no resolution: {}", String::from_utf8_lossy(&output.stderr)))?;
        let items = list["items"].as_array().unwrap().iter();
        Ok(Self(items.map(|item| (objects::key(item), facts(&item["status"]))).collect()))
    }

    /// A line for each fact that only the cluster has, or only this resolution.
    pub(super) async fn differences(&self, client: &Client) -> Vec<String> {
        let mut differences = Vec::new();
        for kind in KINDS {
            for object in objects::list(client, kind).await {
                let name = object["metadata"]["name"].as_str().unwrap();
                let live = facts(&object["status"]);
                let fresh = self.0.get(&(kind, name.to_owned())).cloned().unwrap_or_default();
                let kind = kind.as_str();
                differences.extend(live.difference(&fresh).map(|fact| format!("{kind} {name} has {fact}")));
                differences.extend(fresh.difference(&live).map(|fact| format!("{kind} {name} lacks {fact}")));
            }
        }
        differences
    }
}

/// Each condition with its place in a status, and each listener's count of routes.
fn facts(status: &Value) -> BTreeSet<String> {
    let mut holders = vec![(String::new(), status)];
    for listener in entries(status, "listeners") {
        holders.push((format!("listener {}: ", listener["name"]), listener));
    }
    for (field, reference) in [("parents", "parentRef"), ("ancestors", "ancestorRef")] {
        for entry in entries(status, field) {
            holders.push((format!("under {}: ", entry[reference]["name"]), entry));
        }
    }

    let mut facts = BTreeSet::new();
    for (place, holder) in holders {
        if let Some(routes) = holder.get("attachedRoutes") {
            facts.insert(format!("{place}{routes} routes"));
        }
        for condition in entries(holder, "conditions") {
            let fields = ["type", "status", "reason", "message", "observedGeneration"];
            let timeless: Map<String, Value> =
                fields.into_iter().map(|field| (field.to_owned(), condition[field].clone())).collect();
            facts.insert(format!("{place}{}", json!(timeless)));
        }
    }
    facts
}

fn entries<'a>(holder: &'a Value, field: &str) -> &'a [Value] {
    holder[field].as_array().map_or_default(Vec::as_slice)
}
