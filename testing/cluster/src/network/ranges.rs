//! A cluster's address ranges, by family.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};

use super::{Network, nodes::bridge_address};

/// The address families of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub enum IpFamilies {
    /// IPv4 only.
    #[default]
    Ipv4,
    /// IPv6 only.
    Ipv6,
    /// Both, with IPv4 as the primary family.
    DualStack,
}

/// A cluster's addresses of one family.
#[derive(Clone, Copy, Debug)]
pub struct Ranges {
    /// The first node's address.
    pub node: IpAddr,
    /// The pods' addresses.
    pub pods: IpNet,
    /// The Gateway address pool. Any of its addresses can be bound in the namespace.
    pub gateways: IpNet,
    /// The part of `gateways` that is assigned to LoadBalancer Services.
    pub load_balancers: IpNet,
    /// The ClusterIPs.
    pub services: IpNet,
    /// The ClusterIP of the `kubernetes` Service.
    pub kubernetes_service: IpAddr,
    /// The ClusterIP of the DNS Service.
    pub dns_service: IpAddr,
}

impl Network {
    /// The ranges of each of the cluster's families, the primary family first.
    pub fn ranges(self) -> impl Iterator<Item = Ranges> {
        let secondary = (self.options.families == IpFamilies::DualStack).then(ipv6);
        std::iter::once(self.primary()).chain(secondary)
    }

    /// The ranges of the primary family.
    #[must_use]
    pub fn primary(self) -> Ranges {
        match self.options.families {
            IpFamilies::Ipv4 | IpFamilies::DualStack => self.ipv4(),
            IpFamilies::Ipv6 => ipv6(),
        }
    }

    /// The address at which pods reach processes in the namespace, such as the API server.
    #[must_use]
    pub fn address_for_pods(self) -> IpAddr {
        match self.primary().node {
            IpAddr::V4(_) => self.address().into(),
            node @ IpAddr::V6(_) => node,
        }
    }

    /// One range of each family, separated by commas, as Kubernetes components take them.
    pub(crate) fn cidrs(self, range: fn(Ranges) -> IpNet) -> String {
        self.ranges().map(|ranges| range(ranges).to_string()).collect::<Vec<_>>().join(",")
    }

    fn ipv4(self) -> Ranges {
        let service = |last| Ipv4Addr::new(10, 96, 0, last);
        Ranges {
            node: bridge_address(self.pods()).into(),
            pods: self.pods().into(),
            gateways: self.gateway_addresses().into(),
            load_balancers: self.balanced_addresses().into(),
            services: Ipv4Net::new_assert(service(0), 16).into(),
            kubernetes_service: service(1).into(),
            dns_service: service(10).into(),
        }
    }
}

/// The same in every cluster, because the host does not route them.
fn ipv6() -> Ranges {
    let address = |second, last| Ipv6Addr::new(0xfd00, second, 0, 0, 0, 0, 0, last);
    Ranges {
        node: address(0x244, 1).into(),
        pods: Ipv6Net::new_assert(address(0x244, 0), 64).into(),
        gateways: Ipv6Net::new_assert(address(0x98, 0), 116).into(),
        load_balancers: Ipv6Net::new_assert(address(0x98, 0x800), 117).into(),
        services: Ipv6Net::new_assert(address(0x96, 0), 112).into(),
        kubernetes_service: address(0x96, 1).into(),
        dns_service: address(0x96, 10).into(),
    }
}
