//! The nodes' namespaces and addresses.

use std::{
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf},
    process::Command,
};

use ipnet::{IpNet, Ipv4Net};

use super::{BRIDGE, Network, Ranges, batch, ip};
use crate::{Error, programs};

/// The name of the node that every cluster has. It shares the control plane's network namespace.
pub const FIRST_NODE: &str = "node";
/// The name of the other one, in a cluster that has two.
pub const SECOND_NODE: &str = "second";

/// A node's address of one family.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeAddress {
    /// That of its bridge.
    pub(crate) address: IpAddr,
    /// Those of its pods.
    pub(crate) pods: IpNet,
}

/// A node's part of the network.
#[derive(Clone, Debug)]
pub(crate) struct NodeNetwork {
    pub(crate) name: &'static str,
    /// The network namespace, as `ip netns` shows it.
    pub(crate) namespace: String,
    /// One for each family, the primary one first.
    pub(crate) addresses: Vec<NodeAddress>,
}

impl NodeNetwork {
    pub(crate) fn namespace_file(&self) -> PathBuf {
        Path::new("/run/netns").join(&self.namespace)
    }

    /// Its addresses, separated by commas.
    pub(crate) fn address_list(&self) -> String {
        self.addresses.iter().map(|node| node.address.to_string()).collect::<Vec<_>>().join(",")
    }
}

impl Network {
    pub(crate) fn first_node(self) -> NodeNetwork {
        let address = |ranges: Ranges| match ranges.node {
            IpAddr::V4(_) => NodeAddress { address: ranges.node, pods: self.pod_halves().0.into() },
            IpAddr::V6(_) => NodeAddress { address: ranges.node, pods: ranges.pods },
        };
        NodeNetwork {
            name: FIRST_NODE,
            namespace: self.name(),
            addresses: self.ranges().map(address).collect(),
        }
    }

    /// Creates a namespace for a second node, which has only IPv4, and routes between it and the first.
    pub(crate) fn add_second_node(self) -> Result<NodeNetwork, Error> {
        let namespace = self.second_namespace();
        let (first_pods, pods) = self.pod_halves();
        let first = bridge_address(first_pods);
        let second = bridge_address(pods);
        let prefix = pods.prefix_len();
        ip(&["netns", "add", &namespace])?;
        // The link has the nodes' own addresses, because the machine has routes for those.
        batch(
            &["-netns", &self.name()],
            &format!(
                "link add {SECOND_NODE} type veth peer name {FIRST_NODE} netns {namespace}\n\
                 address add {first}/32 dev {SECOND_NODE}\n\
                 link set {SECOND_NODE} up\n\
                 route add {pods} via {second} dev {SECOND_NODE} onlink\n"
            ),
        )?;
        batch(
            &["-netns", &namespace],
            &format!(
                "link set lo up\n\
                 address add {second}/32 dev {FIRST_NODE}\n\
                 link set {FIRST_NODE} up\n\
                 link add {BRIDGE} address 02:00:00:00:01:00 type bridge\n\
                 address add {second}/{prefix} dev {BRIDGE}\n\
                 link set {BRIDGE} up\n\
                 route add default via {first} dev {FIRST_NODE} onlink\n"
            ),
        )?;
        let forward = ["netns", "exec", &namespace, "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"];
        programs::output(Command::new("ip").args(forward))?;
        let addresses = vec![NodeAddress { address: second.into(), pods: pods.into() }];
        Ok(NodeNetwork { name: SECOND_NODE, namespace, addresses })
    }

    pub(super) fn second_namespace(self) -> String {
        format!("{}-{SECOND_NODE}", self.name())
    }

    /// The IPv4 addresses of the pods on the first node, and of those on the second.
    pub(super) fn pod_halves(self) -> (Ipv4Net, Ipv4Net) {
        let pods = self.pods();
        let half = |address| Ipv4Net::new_assert(address, pods.prefix_len() + 1).trunc();
        (half(pods.network()), half(pods.broadcast()))
    }
}

/// A node's own address, which is the first of its pods' range.
pub(super) fn bridge_address(pods: Ipv4Net) -> Ipv4Addr {
    Ipv4Addr::from_bits(pods.network().to_bits() + 1)
}
