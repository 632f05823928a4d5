//! The configuration files of containerd, the CNI plugin and the kubelet.

use std::{
    fs,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

use serde_json::{Value, json};

use crate::{
    Error,
    network::{BRIDGE, NodeAddress},
    registry::PAUSE_IMAGE,
};

pub(super) const CONTAINERD_CONFIG: &str = "containerd.toml";
pub(super) const CONTAINERD_SOCKET: &str = "/run/containerd/containerd.sock";
pub(crate) const KUBELET_CONFIG: &str = "kubelet.json";

/// Where distributions install the CNI plugins.
const CNI_DIRECTORIES: [&str; 3] = ["/usr/lib/cni", "/usr/libexec/cni", "/opt/cni/bin"];

/// What differs from node to node.
pub(crate) struct Settings {
    /// The node's directory.
    pub(crate) folder: PathBuf,
    /// One for each family.
    pub(crate) addresses: Vec<NodeAddress>,
    /// Where all images are pulled from.
    pub(crate) registry: SocketAddr,
    pub(crate) cluster_dns: Option<IpAddr>,
    pub(crate) cluster_domain: String,
    /// The CA of the API server's client certificate.
    pub(crate) client_ca: PathBuf,
}

impl Settings {
    /// Writes the files into the node's directory.
    pub(crate) fn write(&self) -> Result<(), Error> {
        let files = [
            (CONTAINERD_CONFIG, self.containerd()?),
            (
                "registries/_default/hosts.toml",
                format!("server = \"http://{0}\"\n[host.\"http://{0}\"]\n", self.registry),
            ),
            ("cni/pods.conflist", self.cni().to_string()),
            (KUBELET_CONFIG, self.kubelet().to_string()),
        ];
        for (name, text) in files {
            let path = self.folder.join(name);
            fs::create_dir_all(path.parent().unwrap_or(&self.folder)).map_err(Error::file(&path))?;
            fs::write(&path, text).map_err(Error::file(&path))?;
        }
        Ok(())
    }

    fn containerd(&self) -> Result<String, Error> {
        let plugins = CNI_DIRECTORIES.into_iter().find(|folder| Path::new(folder).join("bridge").exists());
        let plugins = plugins.ok_or(Error::Missing("the CNI plugins"))?;
        let folder = self.folder.display();
        Ok(format!(
            r#"version = 2
# It would create /opt/containerd on the machine.
disabled_plugins = ["io.containerd.internal.v1.opt"]

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE_IMAGE}"
# A sandbox or a container may lack the privileges for these three.
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {{bin_dir = "{plugins}", conf_dir = "{folder}/cni"}}
registry = {{config_path = "{folder}/registries"}}
"#
        ))
    }

    fn cni(&self) -> Value {
        let range = |node: &NodeAddress| json!([{"subnet": node.pods.to_string(), "gateway": node.address}]);
        let route =
            |node: &NodeAddress| json!({"dst": if node.address.is_ipv4() { "0.0.0.0/0" } else { "::/0" }});
        let ranges: Vec<Value> = self.addresses.iter().map(range).collect();
        let routes: Vec<Value> = self.addresses.iter().map(route).collect();
        let ipam = json!({"type": "host-local", "ranges": ranges, "routes": routes});
        let bridge = json!({"type": "bridge", "bridge": BRIDGE, "hairpinMode": true, "ipam": ipam});
        json!({"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]})
    }

    fn kubelet(&self) -> Value {
        json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "authentication": {"x509": {"clientCAFile": self.client_ca}, "webhook": {"enabled": false}},
            "authorization": {"mode": "AlwaysAllow"},
            "containerRuntimeEndpoint": format!("unix://{CONTAINERD_SOCKET}"),
            "clusterDNS": self.cluster_dns.as_slice(),
            "clusterDomain": self.cluster_domain,
            "resolvConf": "",
            "maxPods": 500,
            // Tests wait for images, and for changes of mounted Secrets.
            "serializeImagePulls": false,
            "registryPullQPS": 0,
            "syncFrequency": "10s",
            // The machine is not the node's own: accept it as it is, and neither change it nor free its disk.
            "cgroupDriver": "cgroupfs",
            "failCgroupV1": false,
            "failSwapOn": false,
            "featureGates": {"KubeletInUserNamespace": true},
            "oomScoreAdj": 0,
            "makeIPTablesUtilChains": false,
            "volumePluginDir": "/var/lib/kubelet/volume-plugins",
            "imageGCHighThresholdPercent": 100,
            "evictionHard": {"memory.available": "1Mi"},
        })
    }
}
