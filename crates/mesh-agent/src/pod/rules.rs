//! The nftables rules that redirect a pod's connections to *frontends* (the addresses and ports of Services) to our
//! listener. For IPv4, `nft` lists the redirect as:
//!
//! ```text
//! meta mark != 0x3d tcp flags & (syn | ack) == syn ip daddr . tcp dport @frontends4 dnat ip to 127.0.0.1:15801
//! ```

use std::ffi::CStr;
use std::net::{IpAddr, SocketAddr};

use netlink_bindings::nftables::{CmpOps, MetaKeys, PayloadBase, PushExprListAttrs, Registers};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::push_header;

/// The mark of the proxy's upstream sockets. Their connections are not redirected, or they would loop back to the proxy.
/// The value avoids the mark bits that kube-proxy, Cilium and Calico use.
pub(super) const SKIP_MARK: u32 = 0x3d;
/// The mark of the test connection, with which the agent checks that the redirect works in a pod.
pub(super) const PROBE_MARK: u32 = 0x3e;

const IPPROTO_TCP: u8 = 6;
/// The offset of the destination port in the TCP header.
const TCP_PORT_OFFSET: u32 = 2;
const TCP_FLAGS_OFFSET: u32 = 13;
const TCP_SYN: u8 = 0x02;
const TCP_ACK: u8 = 0x10;
const NFTA_LOOKUP_SREG: u16 = 2;
const NFT_NAT_DNAT: u32 = 1;
/// The first of the consecutive four-byte registers, where all comparisons read.
const REGISTER: u32 = Registers::Reg3200 as u32;

/// What differs between IPv4 and IPv6.
pub(super) struct Family {
    /// The name of the set that holds the frontends of this family.
    pub(super) set: &'static CStr,
    /// The type of the set's keys: `nft`'s number for the address type (7 or 8), shifted by six bits, and its number for
    /// `inet_service` (13). Only `nft` reads this, to print the set.
    pub(super) key_type: u32,
    /// The family's `NFPROTO_*` number.
    nfproto: u8,
    /// The offset of the destination address in the IP header.
    address_offset: u32,
    address_bytes: u32,
}

pub(super) const IPV4: Family =
    Family { set: c"frontends4", key_type: (7 << 6) | 13, nfproto: 2, address_offset: 16, address_bytes: 4 };
pub(super) const IPV6: Family = Family {
    set: c"frontends6",
    key_type: (8 << 6) | 13,
    nfproto: 10,
    address_offset: 24,
    address_bytes: 16,
};

impl Family {
    pub(super) fn for_address(address: SocketAddr) -> &'static Self {
        if address.is_ipv6() { &IPV6 } else { &IPV4 }
    }

    /// The length of a key in the set: the address, and the port padded to a register.
    pub(super) fn key_bytes(&self) -> u32 {
        self.address_bytes + 4
    }

    /// The register for a port, which follows those of its address.
    fn port_register(&self) -> u32 {
        REGISTER + self.address_bytes / 4
    }
}

/// The key of a frontend in its set: the address and the port as they lie in the registers, padded to four bytes.
pub(super) fn key(address: SocketAddr) -> Vec<u8> {
    let mut key = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    key.extend(address.port().to_be_bytes());
    key.extend([0; 2]);
    key
}

/// A step of an nftables rule. The steps without a `register` field use `REGISTER`.
pub(super) enum Expression {
    /// Loads a property of the packet, such as its mark.
    Meta(MetaKeys),
    /// Loads `bytes` bytes at `offset` of one of the packet's headers.
    Payload { base: PayloadBase, offset: u32, bytes: u32, register: u32 },
    /// Keeps only these bits of the loaded byte.
    Mask(u8),
    /// Ends the rule unless the comparison holds.
    Compare { register: u32, operator: CmpOps, value: Vec<u8> },
    /// Ends the rule unless the loaded address and port are in the set with this name.
    Lookup(&'static CStr),
    /// Loads a constant.
    Load { register: u32, value: Vec<u8> },
    /// Changes the connection's destination to the loaded address and port.
    Dnat(&'static Family),
}

/// The rule that takes new connections to the frontends of the listener's family, and redirects them to `listener`.
pub(super) fn redirect(listener: SocketAddr) -> Vec<Expression> {
    let family = Family::for_address(listener);
    let mut rule = match_syn(family, CmpOps::Neq, SKIP_MARK);
    rule.push(Expression::Lookup(family.set));
    rule.extend(dnat(listener));
    rule
}

/// The rule that redirects the test connection to `listener`, if that connection is still addressed to `frontend`.
pub(super) fn probe(frontend: SocketAddr, listener: SocketAddr) -> Vec<Expression> {
    let mut rule = match_syn(Family::for_address(frontend), CmpOps::Eq, PROBE_MARK);
    for (register, value) in register_values(frontend) {
        rule.push(Expression::Compare { register, operator: CmpOps::Eq, value });
    }
    rule.extend(dnat(listener));
    rule
}

/// The start of a rule. It matches the SYN of a TCP connection whose mark compares to `mark` by `mark_operator`, and
/// loads the destination's address and port.
///
/// Only a SYN matches. Conntrack treats a connection that was opened before the table existed as new too, when it first
/// sees one of its packets. Redirecting that connection midway would reset it.
fn match_syn(family: &Family, mark_operator: CmpOps, mark: u32) -> Vec<Expression> {
    use Expression::{Compare, Mask, Meta, Payload};
    use PayloadBase::{NetworkHeader, TransportHeader};
    let equals = |byte| Compare { register: REGISTER, operator: CmpOps::Eq, value: vec![byte] };
    vec![
        Meta(MetaKeys::Mark),
        Compare { register: REGISTER, operator: mark_operator, value: mark.to_ne_bytes().into() },
        Meta(MetaKeys::Nfproto),
        equals(family.nfproto),
        Meta(MetaKeys::L4Proto),
        equals(IPPROTO_TCP),
        Payload { base: TransportHeader, offset: TCP_FLAGS_OFFSET, bytes: 1, register: REGISTER },
        Mask(TCP_SYN | TCP_ACK),
        equals(TCP_SYN),
        Payload {
            base: NetworkHeader,
            offset: family.address_offset,
            bytes: family.address_bytes,
            register: REGISTER,
        },
        Payload {
            base: TransportHeader,
            offset: TCP_PORT_OFFSET,
            bytes: 2,
            register: family.port_register(),
        },
    ]
}

/// The end of a rule, which changes the connection's destination.
fn dnat(destination: SocketAddr) -> impl Iterator<Item = Expression> {
    let loads = register_values(destination).map(|(register, value)| Expression::Load { register, value });
    loads.into_iter().chain([Expression::Dnat(Family::for_address(destination))])
}

/// The IP address and the port of `address`, each as bytes and with the register where it belongs.
fn register_values(address: SocketAddr) -> [(u32, Vec<u8>); 2] {
    let family = Family::for_address(address);
    let mut ip = key(address);
    ip.truncate(family.address_bytes as usize);
    [(REGISTER, ip), (family.port_register(), address.port().to_be_bytes().into())]
}

impl Expression {
    /// Appends the expression to a rule's list. Each nested attribute ends when its encoder is dropped.
    pub(super) fn encode(self, list: &mut Vec<u8>) {
        let element = PushExprListAttrs::new(list).nested_elem();
        match self {
            Self::Meta(key) => {
                element.nested_data_meta().push_key(key as u32).push_dreg(REGISTER);
            }
            Self::Payload { base, offset, bytes, register } => {
                let payload = element.nested_data_payload().push_dreg(register);
                payload.push_base(base as u32).push_offset(offset).push_len(bytes);
            }
            Self::Mask(mask) => {
                let bitwise =
                    element.nested_data_bitwise().push_sreg(REGISTER).push_dreg(REGISTER).push_len(1);
                bitwise.nested_mask().push_value(&[mask]).end_nested().nested_xor().push_value(&[0]);
            }
            Self::Compare { register, operator, value } => {
                let compare = element.nested_data_cmp().push_sreg(register).push_op(operator as u32);
                compare.nested_data().push_value(&value);
            }
            Self::Lookup(set) => {
                // `push_sreg` writes the wrong attribute: netlink-bindings 0.3.5 differs from nf_tables.h here.
                let mut lookup = element.nested_data_lookup().push_set(set);
                push_header(lookup.as_vec_mut(), NFTA_LOOKUP_SREG, 4);
                lookup.as_vec_mut().extend(REGISTER.to_be_bytes());
            }
            Self::Load { register, value } => {
                element.nested_data_immediate().push_dreg(register).nested_data().push_value(&value);
            }
            Self::Dnat(family) => {
                let nat =
                    element.nested_data_nat().push_type(NFT_NAT_DNAT).push_family(family.nfproto.into());
                nat.push_reg_addr_min(REGISTER).push_reg_proto_min(family.port_register());
            }
        }
    }
}
