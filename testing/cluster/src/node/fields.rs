//! The pod fields that the downward API (`fieldRef`) exposes.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::Pod;

/// The addresses that the downward API exposes, the primary one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Addresses<'a> {
    pub(crate) pod: &'a [IpAddr],
    pub(crate) host: &'a [IpAddr],
}

/// The value of a metadata field. A missing label or annotation is empty.
///
/// Source: `ObjectFieldSelector` and `DownwardAPIVolumeFile` field documentation.
pub(crate) fn metadata(pod: &Pod, path: &str) -> Option<String> {
    let metadata = &pod.metadata;
    let (labels, annotations) = (metadata.labels.as_ref(), metadata.annotations.as_ref());
    if let Some(key) = subscript(path, "metadata.labels") {
        return Some(labels.and_then(|labels| labels.get(key)).cloned().unwrap_or_default());
    }
    if let Some(key) = subscript(path, "metadata.annotations") {
        return Some(annotations.and_then(|all| all.get(key)).cloned().unwrap_or_default());
    }
    let lines = |map: Option<&std::collections::BTreeMap<String, String>>| {
        let lines = map.into_iter().flatten().map(|(key, value)| format!("{key}={value:?}\n"));
        lines.collect::<String>()
    };
    match path {
        "metadata.name" => metadata.name.clone(),
        "metadata.namespace" => metadata.namespace.clone(),
        "metadata.uid" => metadata.uid.clone(),
        "metadata.labels" => Some(lines(labels)),
        "metadata.annotations" => Some(lines(annotations)),
        _ => None,
    }
}

/// The value of a field for an environment variable: metadata, and the spec and status fields known at container
/// start.
pub(crate) fn variable(pod: &Pod, addresses: Addresses<'_>, path: &str) -> Option<String> {
    let spec = pod.spec.as_ref();
    let list = |all: &[IpAddr]| all.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(",");
    match path {
        "spec.nodeName" => spec?.node_name.clone(),
        "spec.serviceAccountName" => spec?.service_account_name.clone(),
        "status.podIP" => addresses.pod.first().map(IpAddr::to_string),
        "status.podIPs" => Some(list(addresses.pod)),
        "status.hostIP" => addresses.host.first().map(IpAddr::to_string),
        "status.hostIPs" => Some(list(addresses.host)),
        _ => metadata(pod, path),
    }
}

/// The key in `PREFIX['key']`.
fn subscript<'a>(path: &'a str, prefix: &str) -> Option<&'a str> {
    path.strip_prefix(prefix)?.strip_prefix("['")?.strip_suffix("']")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_field_has_its_value() {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "p", "namespace": "n", "uid": "u", "labels": {"app": "x", "b/c": "d"}},
            "spec": {"nodeName": "node", "serviceAccountName": "sa", "containers": []},
        }))
        .unwrap();
        let addresses = Addresses {
            pod: &[[10, 244, 0, 5].into(), "fd00::5".parse().unwrap()],
            host: &[[10, 244, 0, 1].into()],
        };
        for (path, expected) in [
            ("metadata.name", Some("p")),
            ("metadata.namespace", Some("n")),
            ("metadata.uid", Some("u")),
            ("metadata.labels['b/c']", Some("d")),
            ("metadata.labels['none']", Some("")),
            ("metadata.annotations['none']", Some("")),
            ("metadata.labels", Some("app=\"x\"\nb/c=\"d\"\n")),
            ("spec.nodeName", Some("node")),
            ("spec.serviceAccountName", Some("sa")),
            ("status.podIP", Some("10.244.0.5")),
            ("status.podIPs", Some("10.244.0.5,fd00::5")),
            ("status.hostIP", Some("10.244.0.1")),
            ("status.phase", None),
        ] {
            assert_eq!(variable(&pod, addresses, path).as_deref(), expected, "{path}");
        }
    }
}
