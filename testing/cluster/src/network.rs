//! A cluster's network namespace, connected to the host by one veth pair.
//!
//! | IPv4 (cluster number N, 0 to 15) | IPv6 | use |
//! |---|---|---|
//! | 10.97.0.(4N)/30 | | the veth pair: .1 is the host, .2 the cluster, where the API server listens |
//! | 10.244.(16N).0/20 | fd00:244::/64 | pods, behind the bridge [`BRIDGE`]; each node has half, and the first address of it |
//! | 10.98.(16N).0/20 | fd00:98::/116 | Gateway addresses, all bindable (a local route); load balancers use the upper half |
//! | 10.96.0.0/16 | fd00:96::/112 | ClusterIPs |
//!
//! The host reaches the IPv4 addresses of pods and Gateways. IPv6 addresses and ClusterIPs exist only in the
//! namespace, so run their clients with [`Network::command`]. There is no route to other networks.

mod nodes;
mod ranges;

use std::{net::Ipv4Addr, process::Command};

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

pub use self::nodes::{FIRST_NODE, SECOND_NODE};
pub(crate) use self::nodes::{NodeAddress, NodeNetwork};
pub use self::ranges::{IpFamilies, Ranges};
use crate::{Error, programs};

/// The bridge of the pods, in a cluster's namespace.
pub const BRIDGE: &str = "pods";

/// The maximum number of clusters.
const CLUSTERS: u8 = 16;

/// Options for a cluster's network. The default is IPv4 without DNS.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Networking {
    /// The address families of the node, pods, Services and Gateways.
    pub families: IpFamilies,
    /// Runs CoreDNS, for names under `cluster.local`. It needs another Go build.
    pub dns: bool,
}

/// A cluster's network namespace.
#[derive(Clone, Copy, Debug)]
pub struct Network {
    number: u8,
    options: Networking,
}

impl Network {
    /// Creates the namespace with the first free number, and its interfaces.
    ///
    /// # Errors
    /// If no number is free or an `ip` command fails.
    pub(crate) fn create(options: Networking) -> Result<Self, Error> {
        let taken = names()?;
        let free = (0..CLUSTERS).map(Self::numbered).find(|network| !taken.contains(&network.name()));
        let network = free.ok_or(Error::Full(CLUSTERS))?.with(options);
        ip(&["netns", "add", &network.name()])?;
        if let Err(error) =
            network.link().and_then(|()| network.add_ipv6()).and_then(|()| network.route_services())
        {
            // Report the original error, not one from cleaning up.
            let _ = network.remove();
            return Err(error);
        }
        Ok(network)
    }

    /// The namespaces of all existing clusters.
    pub(crate) fn all() -> Result<Vec<Self>, Error> {
        let taken = names()?;
        Ok((0..CLUSTERS).map(Self::numbered).filter(|network| taken.contains(&network.name())).collect())
    }

    pub(crate) fn numbered(number: u8) -> Self {
        Self { number, options: Networking::default() }
    }

    pub(crate) const fn with(self, options: Networking) -> Self {
        Self { options, ..self }
    }

    /// The options that the network was created with.
    #[must_use]
    pub const fn options(self) -> Networking {
        self.options
    }

    pub(crate) const fn number(self) -> u8 {
        self.number
    }

    /// The namespace's name, as `ip netns` shows it.
    #[must_use]
    pub fn name(self) -> String {
        format!("portcullis-{}", self.number)
    }

    /// The pods' IPv4 addresses.
    #[must_use]
    pub fn pods(self) -> Ipv4Net {
        self.subnet_of(Ipv4Addr::new(10, 244, 0, 0))
    }

    /// The IPv4 Gateway address pool. Any of its addresses can be bound in the namespace and reached from the host.
    #[must_use]
    pub fn gateway_addresses(self) -> Ipv4Net {
        self.subnet_of(Ipv4Addr::new(10, 98, 0, 0))
    }

    /// The part of the IPv4 Gateway address pool that is assigned to LoadBalancer Services.
    #[must_use]
    pub fn balanced_addresses(self) -> Ipv4Net {
        let gateways = self.gateway_addresses();
        let half = Ipv4Addr::from_bits(gateways.network().to_bits() + (1 << 11));
        Ipv4Net::new_assert(half, gateways.prefix_len() + 1)
    }

    /// The cluster's own address, reached from the host and from pods that have IPv4.
    #[must_use]
    pub fn address(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.machine_address().to_bits() + 1)
    }

    /// The host's address on the veth pair, which is the source address of its requests.
    #[must_use]
    pub fn machine_address(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 97, 0, 4 * self.number + 1)
    }

    /// A command that runs a program in the namespace.
    #[must_use]
    pub fn command(self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.name()]).arg(program);
        command
    }

    /// The processes in its namespaces.
    pub(crate) fn processes(self) -> Result<Vec<i32>, Error> {
        let mut processes = Vec::new();
        for namespace in self.namespaces()? {
            let output = ip(&["netns", "pids", &namespace])?;
            processes.extend(output.lines().filter_map(|line| line.trim().parse::<i32>().ok()));
        }
        Ok(processes)
    }

    /// Its namespaces that exist. The one that reserves its number is last.
    fn namespaces(self) -> Result<Vec<String>, Error> {
        let existing = names()?;
        Ok([self.second_namespace(), self.name()]
            .into_iter()
            .filter(|name| existing.contains(name))
            .collect())
    }

    /// Whether the namespace is there.
    pub(crate) fn exists(self) -> Result<bool, Error> {
        Ok(names()?.contains(&self.name()))
    }

    /// Removes the veth pair, its routes and the namespaces, which must have no processes left.
    pub(crate) fn remove(self) -> Result<(), Error> {
        // Deleting the namespace also deletes the link, but asynchronously.
        let _ = ip(&["link", "delete", &self.link_name()]);
        self.namespaces()?.iter().try_for_each(|namespace| ip(&["netns", "delete", namespace]).map(drop))
    }

    fn link(self) -> Result<(), Error> {
        let (name, link) = (self.name(), self.link_name());
        let (machine, inside) = (self.machine_address(), self.address());
        let (pods, gateways) = (self.pods(), self.gateway_addresses());
        let (node_pods, _) = self.pod_halves();
        let bridge = nodes::bridge_address(node_pods);
        let prefix = node_pods.prefix_len();
        // Without a fixed MAC address the bridge takes that of one of its ports and changes it as pods come and go.
        // Packets are then lost until the neighbours' ARP caches are updated.
        let mac = format!("02:00:00:00:00:{:02x}", self.number);
        batch(
            &[],
            &format!(
                "link add {link} type veth peer name machine netns {name}\n\
                 address add {machine}/30 dev {link}\n\
                 link set {link} up\n\
                 route add {pods} via {inside}\n\
                 route add {gateways} via {inside}\n"
            ),
        )?;
        batch(
            &["-netns", &name],
            &format!(
                "link set lo up\n\
                 address add {inside}/30 dev machine\n\
                 link set machine up\n\
                 link add {BRIDGE} address {mac} type bridge\n\
                 address add {bridge}/{prefix} dev {BRIDGE}\n\
                 link set {BRIDGE} up\n\
                 route add local {gateways} dev lo\n"
            ),
        )?;
        // So that pods and the machine reach each other.
        let forward = "echo 1 > /proc/sys/net/ipv4/ip_forward";
        programs::output(self.command("sh").args(["-c", forward])).map(drop)
    }

    fn add_ipv6(self) -> Result<(), Error> {
        let Some(Ranges { node, pods, gateways, .. }) = self.ranges().find(|ranges| ranges.node.is_ipv6())
        else {
            return Ok(());
        };
        // Unlike in IPv4, a local route alone does not make an address bindable.
        let sysctls = "cd /proc/sys/net/ipv6; echo 1 > conf/all/forwarding; echo 1 > ip_nonlocal_bind";
        programs::output(self.command("sh").args(["-e", "-c", sysctls]))?;
        let prefix = pods.prefix_len();
        batch(
            &["-netns", &self.name()],
            &format!("address add {node}/{prefix} dev {BRIDGE} nodad\nroute add local {gateways} dev lo\n"),
        )
    }

    /// Routes ClusterIPs, so that processes in the namespace can connect to them. kube-proxy then translates them.
    fn route_services(self) -> Result<(), Error> {
        let route = |ranges: Ranges| format!("route add {} dev {BRIDGE}\n", ranges.services);
        batch(&["-netns", &self.name()], &self.ranges().map(route).collect::<String>())
    }

    fn link_name(self) -> String {
        format!("portcullis{}", self.number)
    }

    /// This cluster's sixteenth of a /16.
    fn subnet_of(self, base: Ipv4Addr) -> Ipv4Net {
        let network = Ipv4Addr::from_bits(base.to_bits() + (u32::from(self.number) << 12));
        Ipv4Net::new_assert(network, 20)
    }
}

fn names() -> Result<Vec<String>, Error> {
    let output = ip(&["netns", "list"])?;
    Ok(output.lines().filter_map(|line| line.split_whitespace().next().map(str::to_owned)).collect())
}

fn ip(arguments: &[&str]) -> Result<String, Error> {
    programs::output(Command::new("ip").args(arguments))
}

fn batch(options: &[&str], commands: &str) -> Result<(), Error> {
    programs::feed(Command::new("ip").args(options).args(["-batch", "-"]), commands).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clusters that run at the same time share no addresses.
    #[test]
    fn each_cluster_has_ranges_of_its_own() {
        let last = Network::numbered(15);
        assert_eq!(last.pods().to_string(), "10.244.240.0/20");
        assert_eq!(last.gateway_addresses().to_string(), "10.98.240.0/20");
        assert_eq!(last.machine_address(), Ipv4Addr::new(10, 97, 0, 61));
        assert_eq!(last.address(), Ipv4Addr::new(10, 97, 0, 62));
        assert_eq!(Network::numbered(1).pods().to_string(), "10.244.16.0/20");
    }
}
