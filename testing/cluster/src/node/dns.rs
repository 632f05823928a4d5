//! A pod's `/etc/resolv.conf`.
//!
//! Source: `PodSpec.dnsPolicy` and `PodDNSConfig` field documentation.

use std::{fmt, net::IpAddr};

use indexmap::{IndexMap, IndexSet};
use k8s_openapi::api::core::v1::{PodDNSConfig, PodSpec};

/// The cluster's domain.
const DOMAIN: &str = "cluster.local";

/// The contents of a resolv.conf.
#[derive(Debug, Default)]
pub(crate) struct ResolvConf {
    nameservers: IndexSet<String>,
    searches: IndexSet<String>,
    options: IndexMap<String, Option<String>>,
}

impl ResolvConf {
    /// The configuration of `dnsPolicy: ClusterFirst` in a namespace.
    pub(crate) fn cluster_first(nameserver: IpAddr, namespace: &str) -> Self {
        Self {
            nameservers: [nameserver.to_string()].into(),
            searches: [format!("{namespace}.svc.{DOMAIN}"), format!("svc.{DOMAIN}"), DOMAIN.to_owned()]
                .into(),
            options: [("ndots".to_owned(), Some("5".to_owned()))].into(),
        }
    }

    /// A pod's configuration. `None` if it uses the node's, to which `dnsConfig` is not applied.
    pub(crate) fn of_pod(spec: &PodSpec, namespace: &str, cluster_dns: Option<IpAddr>) -> Option<Self> {
        let mut config = match (spec.dns_policy.as_deref(), spec.host_network.unwrap_or_default()) {
            (Some("None"), _) => Self::default(),
            (Some("ClusterFirstWithHostNet"), _) | (Some("ClusterFirst") | None, false) => {
                Self::cluster_first(cluster_dns?, namespace)
            }
            _ => return None,
        };
        config.merge(spec.dns_config.clone().unwrap_or_default());
        Some(config)
    }

    fn merge(&mut self, config: PodDNSConfig) {
        self.nameservers.extend(config.nameservers.unwrap_or_default());
        self.searches.extend(config.searches.unwrap_or_default());
        let options = config.options.into_iter().flatten();
        self.options.extend(options.filter_map(|option| Some((option.name?, option.value))));
    }
}

impl fmt::Display for ResolvConf {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.searches.is_empty() {
            writeln!(out, "search {}", Vec::from_iter(self.searches.clone()).join(" "))?;
        }
        for nameserver in &self.nameservers {
            writeln!(out, "nameserver {nameserver}")?;
        }
        if !self.options.is_empty() {
            let options = self.options.iter().map(|(name, value)| match value {
                Some(value) => format!("{name}:{value}"),
                None => name.clone(),
            });
            writeln!(out, "options {}", options.collect::<Vec<_>>().join(" "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const SEARCH: &str = "search n.svc.cluster.local svc.cluster.local cluster.local";

    fn resolv_conf(mut spec: Value) -> Option<String> {
        spec["containers"] = json!([]);
        let spec = serde_json::from_value(spec).unwrap();
        ResolvConf::of_pod(&spec, "n", Some([10, 96, 0, 10].into())).map(|config| config.to_string())
    }

    #[test]
    fn the_policy_selects_the_clusters_or_the_nodes_resolver() {
        let cluster = Some(format!("{SEARCH}\nnameserver 10.96.0.10\noptions ndots:5\n"));
        assert_eq!(resolv_conf(json!({"dnsPolicy": "ClusterFirst"})), cluster);
        assert_eq!(
            resolv_conf(json!({"dnsPolicy": "ClusterFirstWithHostNet", "hostNetwork": true})),
            cluster
        );
        assert_eq!(resolv_conf(json!({"dnsPolicy": "ClusterFirst", "hostNetwork": true})), None);
        assert_eq!(resolv_conf(json!({"dnsPolicy": "Default"})), None);
    }

    #[test]
    fn dns_config_is_merged_into_the_policys_configuration() {
        let config = json!({
            "nameservers": ["10.96.0.10", "10.96.0.11"], "searches": ["a.test"],
            "options": [{"name": "ndots", "value": "2"}, {"name": "edns0"}],
        });
        let rest = "a.test\nnameserver 10.96.0.10\nnameserver 10.96.0.11\noptions ndots:2 edns0\n";
        assert_eq!(resolv_conf(json!({"dnsConfig": config})), Some(format!("{SEARCH} {rest}")));
        assert_eq!(
            resolv_conf(json!({"dnsPolicy": "None", "dnsConfig": config})),
            Some(format!("search {rest}"))
        );
    }
}
