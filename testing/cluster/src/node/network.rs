//! The pods' network: a bridge, and an address of each family for each pod.

use std::{
    collections::BTreeSet,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
};

use ipnet::IpNet;
use rustix::process::Pid;
use serde::Deserialize;
use tokio::process::Command;

use super::tools::{self, ToolError};

/// The bridge, and the addresses of the pods behind it.
#[derive(Debug)]
pub(crate) struct Network {
    bridge: String,
    /// The node's primary address on the bridge.
    pub(crate) host: IpAddr,
    /// One for each family, the primary one first.
    subnets: Vec<Arc<Subnet>>,
}

/// The pods' addresses of one family.
#[derive(Debug)]
struct Subnet {
    host: IpAddr,
    prefix: u8,
    pool: Mutex<Pool>,
}

/// A pod's address, released when dropped.
#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) address: IpAddr,
    subnet: Arc<Subnet>,
}

impl Network {
    /// # Errors
    /// When there is no such bridge, or it has no address in one of the pods' ranges.
    pub(crate) async fn open(bridge: &str, ranges: &[IpNet]) -> Result<Self, ToolError> {
        let json =
            tools::run(Command::new("ip").args(["-json", "address", "show", "dev", bridge]), "").await?;
        let links: Vec<Link> =
            serde_json::from_str(&json).map_err(|error| ToolError::failed("ip", error.to_string()))?;
        let addresses =
            links.into_iter().flat_map(|link| link.addr_info).filter_map(|info| info.local.parse().ok());
        let addresses: BTreeSet<IpAddr> = addresses.collect();
        let mut subnets = Vec::new();
        for &pods in ranges {
            let Some(&host) = addresses.iter().find(|&address| pods.contains(address)) else {
                return Err(ToolError::failed("ip", format!("bridge {bridge} has no address in {pods}")));
            };
            let pool = Mutex::new(Pool { pods, taken: addresses.clone(), last: pods.network() });
            subnets.push(Arc::new(Subnet { host, prefix: pods.prefix_len(), pool }));
        }
        let host = subnets.first().ok_or_else(|| ToolError::failed("ip", "there is no pod CIDR"))?.host;
        Ok(Self { bridge: bridge.to_owned(), host, subnets })
    }

    /// The node's address of each family, the primary one first.
    pub(crate) fn hosts(&self) -> Vec<IpAddr> {
        self.subnets.iter().map(|subnet| subnet.host).collect()
    }

    /// A pod's address of each family; `None` when a range is exhausted.
    pub(crate) fn lease(&self) -> Option<Vec<Lease>> {
        let lease = |subnet: &Arc<Subnet>| {
            let address = subnet.pool.lock().unwrap_or_else(PoisonError::into_inner).allocate()?;
            Some(Lease { address, subnet: Arc::clone(subnet) })
        };
        self.subnets.iter().map(lease).collect()
    }

    /// Connects the network namespace of the process `inside` to the bridge. The link is removed with the
    /// namespace.
    pub(crate) async fn attach(&self, inside: Pid, leases: &[Lease]) -> Result<(), ToolError> {
        let (bridge, pid) = (&self.bridge, inside.as_raw_nonzero());
        let name = link_name(leases.first().map_or(self.host, |lease| lease.address));
        // Hairpin mode lets a pod reach itself through a Service.
        let outside = format!(
            "link add {name} type veth peer name eth0 netns {pid}\n\
             link set {name} master {bridge} up\n\
             link set {name} type bridge_slave hairpin on\n"
        );
        tools::run(Command::new("ip").args(["-batch", "-"]), &outside).await?;
        let addresses: String = leases.iter().map(Lease::ip_commands).collect();
        let inside = format!("link set lo up\nlink set eth0 up\n{addresses}");
        let target = pid.to_string();
        let mut enter = Command::new("nsenter");
        tools::run(enter.args(["--target", &target, "--net", "ip", "-batch", "-"]), &inside).await?;
        Ok(())
    }
}

/// The name of a pod's link on the bridge, from the last 32 bits of its address.
fn link_name(address: IpAddr) -> String {
    let bits = match address {
        IpAddr::V4(address) => u128::from(address.to_bits()),
        IpAddr::V6(address) => address.to_bits(),
    };
    format!("pod{:08x}", bits & u128::from(u32::MAX))
}

impl Lease {
    /// The commands for `ip -batch` that configure the address in the pod.
    fn ip_commands(&self) -> String {
        let (address, Subnet { host, prefix, .. }) = (self.address, &*self.subnet);
        // Duplicate address detection would make the address unusable for a second.
        let flags = if address.is_ipv6() { "nodad" } else { "" };
        format!("address add {address}/{prefix} dev eth0 {flags}\nroute add default via {host}\n")
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.subnet.pool.lock().unwrap_or_else(PoisonError::into_inner).taken.remove(&self.address);
    }
}

/// The host addresses of a range in rotation: those after `last`, then all from the start.
pub(crate) fn rotation(range: IpNet, last: IpAddr) -> impl Iterator<Item = IpAddr> {
    // An IPv6 range includes its first address, which is the subnet-router anycast address (RFC 4291 §2.6.1).
    let after = move |last| range.hosts().skip_while(move |address| *address <= last);
    after(last).chain(after(range.network()))
}

/// One interface of `ip -json address`.
#[derive(Deserialize)]
struct Link {
    #[serde(default)]
    addr_info: Vec<AddressInfo>,
}

#[derive(Deserialize)]
struct AddressInfo {
    local: String,
}

/// Allocates addresses in rotation, so that one is not reused soon after its pod is deleted.
#[derive(Debug)]
struct Pool {
    pods: IpNet,
    taken: BTreeSet<IpAddr>,
    last: IpAddr,
}

impl Pool {
    fn allocate(&mut self) -> Option<IpAddr> {
        let address = rotation(self.pods, self.last).find(|address| !self.taken.contains(address))?;
        self.taken.insert(address);
        self.last = address;
        Some(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_given_in_turn_and_never_twice() {
        let pods: IpNet = "10.244.0.0/29".parse().unwrap();
        let address = |last| IpAddr::from([10, 244, 0, last]);
        let mut pool = Pool { pods, taken: BTreeSet::from([address(1)]), last: pods.network() };
        let mut allocate = || pool.allocate();
        assert_eq!(
            [allocate(), allocate(), allocate(), allocate(), allocate()],
            [2, 3, 4, 5, 6].map(address).map(Some)
        );
        assert_eq!(allocate(), None, "neither the broadcast address nor the bridge's");
        pool.taken.remove(&address(3));
        assert_eq!(pool.allocate(), Some(address(3)));
    }

    #[test]
    fn the_ipv6_anycast_address_is_not_assigned() {
        let addresses = rotation("fd00::/126".parse().unwrap(), "fd00::2".parse().unwrap());
        let addresses: Vec<String> = addresses.map(|address| address.to_string()).collect();
        assert_eq!(addresses, ["fd00::3", "fd00::1", "fd00::2", "fd00::3"]);
    }
}
