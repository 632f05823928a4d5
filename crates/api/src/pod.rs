//! [`Pod`]: what an InferencePool needs to know of a Pod.
//!
//! Pods are not validated by admission, and reading one never fails. We use Pods only as members of InferencePools, so a
//! mistake in a Pod must not count as an error in the gateway's configuration.

use std::net::IpAddr;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

/// A possible member of an InferencePool.
#[derive(Clone, Debug, PartialEq)]
pub struct Pod {
    /// Only the name, namespace and labels of the Pod.
    pub metadata: ObjectMeta,
    /// The Pod's primary address. An InferencePool's endpoint picker, which chooses the Pod for a request, names the Pod
    /// by this address.
    pub address: Option<IpAddr>,
    /// Whether the Pod runs and passes its readiness probes.
    pub is_ready: bool,
    /// Whether the Pod is being deleted.
    pub is_terminating: bool,
}

impl Pod {
    /// Reads a manifest. Returns `None` unless it describes a Pod that has a name and an IP address.
    pub fn from_manifest(manifest: &Value) -> Option<Pod> {
        let is_pod = text(manifest, "/kind") == Some("Pod") && text(manifest, "/apiVersion") == Some("v1");
        if !is_pod {
            return None;
        }
        let pod = Pod::read(manifest);
        (pod.address.is_some() && pod.metadata.name.is_some()).then_some(pod)
    }

    /// Reads an object that is known to be a Pod. A Pod without `status.conditions` counts as ready, so that a
    /// hand-written file need not list them.
    pub fn read(pod: &Value) -> Pod {
        let label_entries = pod.pointer("/metadata/labels").and_then(Value::as_object).into_iter().flatten();
        let labels =
            label_entries.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
        let has_ended = matches!(text(pod, "/status/phase"), Some("Succeeded" | "Failed"));

        Pod {
            metadata: ObjectMeta {
                name: text(pod, "/metadata/name").map(str::to_owned),
                namespace: Some(text(pod, "/metadata/namespace").unwrap_or("default").to_owned()),
                labels: Some(labels.collect()),
                ..ObjectMeta::default()
            },
            address: primary_address(pod).and_then(|address| address.parse().ok()),
            is_ready: !has_ended && passes_probes(pod),
            is_terminating: text(pod, "/metadata/deletionTimestamp").is_some(),
        }
    }

    /// Whether the Pod has the label `name` with this value.
    pub fn has_label(&self, name: &str, value: &str) -> bool {
        self.metadata
            .labels
            .as_ref()
            .and_then(|labels| labels.get(name))
            .is_some_and(|actual| actual == value)
    }
}

/// Returns the string at a JSON pointer, or `None` if it is missing, empty or of another type.
fn text<'a>(object: &'a Value, pointer: &str) -> Option<&'a str> {
    object.pointer(pointer)?.as_str().filter(|text| !text.is_empty())
}

fn primary_address(pod: &Value) -> Option<&str> {
    text(pod, "/status/podIP").or_else(|| text(pod, "/status/podIPs/0/ip"))
}

/// Whether the Pod's `Ready` condition is true, or it has no list of conditions.
fn passes_probes(pod: &Value) -> bool {
    let Some(conditions) = pod.pointer("/status/conditions").and_then(Value::as_array) else { return true };
    // YAML reads an unquoted `True` as a boolean.
    let is_true = |status: &Value| status == "True" || status.as_bool() == Some(true);
    conditions.iter().any(|condition| {
        text(condition, "/type") == Some("Ready") && condition.get("status").is_some_and(is_true)
    })
}
