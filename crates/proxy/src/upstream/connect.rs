//! Connecting to an endpoint: DNS, the socket, a PROXY header and TLS, in that order.
//!
//! A backend must not lead clients to addresses that they should not reach, such as the proxy's own admin endpoint. The
//! `AddressPolicy` says which addresses are allowed. It is checked here, after DNS, so that a name cannot get around it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{DnsFamily, EndpointAddress, UpstreamScope};
use rustix::io::Errno;
use tokio::io::AsyncWriteExt;
use tokio::net::{UdpSocket, UnixStream};

use super::cluster::Target;
use super::connection::UpstreamStream;
use super::dns::{CachedName, Dns, LookupError, LookupOptions};
use super::happy_eyeballs;
use super::pod_network::PodNetwork;
use super::policy::ConnectionPermit;
use super::pool::ProtocolRequirement;
use super::proxy_header::{self, ClientAddresses};
use super::settings::ConnectionSettings;
use super::socket::Socket;
use crate::error::{ProxyError, Replay, Stage};
use crate::overload::{CountedSocket, ReceiveBuffer};
use crate::platform;
use crate::reason::Reason;

/// If connecting to a name's cached addresses gets no reply for this long, the name is looked up again. The value is TCP's
/// initial retransmission timeout.
const SILENT_CONNECT_TIME: Duration = Duration::from_secs(1);

/// Which addresses backends may have, and from which network namespace we connect to them.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressPolicy {
    /// The admin endpoint, which clients must not reach.
    pub(crate) admin: Option<SocketAddr>,
    /// The allowed networks. Configured IP addresses outside them are already dropped when the configuration is built. The
    /// addresses of a DNS name can only be checked here.
    pub(crate) scope: UpstreamScope,
    pub(crate) source: SocketSource,
}

/// The network namespace of upstream sockets.
#[derive(Clone, Debug, Default)]
pub(crate) enum SocketSource {
    /// The proxy's own namespace.
    #[default]
    Process,
    /// The namespace of a client pod, in mesh mode.
    Pod(Arc<PodNetwork>),
    /// No namespace: in mesh mode, a connection that no pod has caused is not allowed.
    Forbidden,
}

impl AddressPolicy {
    /// The policy in mesh mode. It need not protect the admin endpoint, which is not in a pod's network namespace. A scope
    /// of `Network` with nothing `allowed` forbids loopback and link-local addresses, and admits all others.
    pub(super) fn for_mesh(pod: Option<&Arc<PodNetwork>>) -> AddressPolicy {
        AddressPolicy {
            admin: None,
            scope: UpstreamScope::Network { allowed: Arc::default(), unix: false },
            source: pod.cloned().map_or(SocketSource::Forbidden, SocketSource::Pod),
        }
    }

    /// Fails in mesh mode. There the only thing that we can open inside a pod is a TCP connection, so DNS queries and UDP are
    /// not possible.
    fn require_own_namespace(&self) -> Result<(), Reason> {
        match self.source {
            SocketSource::Process => Ok(()),
            SocketSource::Pod(_) | SocketSource::Forbidden => Err(Reason::EndpointForbidden),
        }
    }

    /// The policy for a dynamic resolver, a backend that connects to whatever host the client asks for. A client could ask
    /// for a loopback or link-local address. So those must be allowed explicitly, even if other backends may have any address.
    pub(super) fn for_dynamic_resolver(&self) -> AddressPolicy {
        let scope = match &self.scope {
            // `Network` with nothing `allowed` forbids loopback and link-local addresses, and admits all others.
            UpstreamScope::Anywhere => UpstreamScope::Network { allowed: Arc::default(), unix: false },
            scope @ UpstreamScope::Network { .. } => scope.clone(),
        };
        AddressPolicy { scope, ..self.clone() }
    }

    /// Whether a connection to this address may reach the admin endpoint, and so must be checked with `is_admin` once
    /// it is established.
    fn may_be_admin(&self, address: SocketAddr) -> bool {
        self.admin.is_some_and(|admin| admin.port() == address.port())
    }

    /// Whether a connection from `local` to `peer` reaches the admin endpoint.
    ///
    /// The admin endpoint may listen on all of the host's addresses, and we have no list of those. But a host that connects
    /// to one of its own addresses also uses that address as the source, so `peer == local` identifies them.
    pub(crate) fn is_admin(&self, peer: SocketAddr, local: SocketAddr) -> bool {
        let Some(admin) = self.admin else { return false };
        let peer_ip = peer.ip().to_canonical();
        let local_ip = local.ip().to_canonical();
        let is_this_host =
            peer_ip.is_loopback() || peer_ip == local_ip || peer_ip == admin.ip().to_canonical();
        peer.port() == admin.port() && is_this_host
    }
}

/// A failure to connect.
#[derive(Debug)]
pub(super) struct ConnectError {
    pub(super) reason: Reason,
    /// The underlying error, if it adds detail to the reason.
    pub(super) cause: Option<io::Error>,
}

impl From<Reason> for ConnectError {
    fn from(reason: Reason) -> ConnectError {
        ConnectError { reason, cause: None }
    }
}

impl From<io::Error> for ConnectError {
    fn from(error: io::Error) -> ConnectError {
        // The proxy is out of descriptors or memory. That is not the endpoint's fault, so it must not be ejected for it.
        let errno = Errno::from_io_error(&error);
        if matches!(errno, Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM)) {
            return ConnectError { reason: Reason::Overloaded, cause: Some(error) };
        }
        match error.kind() {
            io::ErrorKind::ConnectionRefused => Reason::ConnectRefused.into(),
            io::ErrorKind::TimedOut => Reason::ConnectTimeout.into(),
            _ => ConnectError { reason: Reason::ConnectFailed, cause: Some(error) },
        }
    }
}

impl From<LookupError> for ConnectError {
    fn from(error: LookupError) -> ConnectError {
        ConnectError { reason: Reason::ResolveFailed, cause: Some(io::Error::other(error)) }
    }
}

/// What a new connection is for.
pub(super) struct ConnectRequest<'c> {
    pub(super) requirement: ProtocolRequirement,
    /// The client that a PROXY header names. `None` for the proxy's own connections.
    pub(super) client: Option<&'c ClientAddresses>,
    /// The circuit breaker's permit, which the connection holds.
    pub(super) permit: Option<ConnectionPermit>,
    pub(super) receive_buffer: ReceiveBuffer,
}

/// Connects to an endpoint, including the PROXY header and the TLS handshake if it needs them.
pub(super) async fn connect(
    target: &Target,
    request: ConnectRequest<'_>,
    dns: &Dns,
    policy: &AddressPolicy,
) -> Result<UpstreamStream, ProxyError> {
    let record_error = |error: ConnectError| {
        target.note_connect_error(error.reason, error.cause.map(|cause| portcullis_io::error_text(&cause)));
        failed(error.reason)
    };

    let requirement = request.requirement;
    let socket = match &target.settings {
        None => socket(&target.address, None, request.receive_buffer, dns, policy).await,
        // Boxed, so that other connections do not pay for the size of this future.
        Some(settings) => Box::pin(managed_socket(target, settings, request, dns, policy)).await,
    };
    let socket = socket.map_err(record_error)?;

    let Some(tls) = &target.tls else { return Ok(UpstreamStream::Plaintext(socket)) };
    let host = target.requested_host.as_ref().unwrap_or(&target.health.address);
    // Boxed, so that plaintext connections do not pay for the size of this future.
    Box::pin(tls.connect(socket, host, requirement)).await.map(UpstreamStream::Tls).map_err(record_error)
}

/// Opens a socket for a cluster that has connection settings. The returned socket holds the circuit breaker's permit, and
/// has sent the PROXY protocol header if the settings ask for one.
async fn managed_socket(
    target: &Target,
    settings: &Arc<ConnectionSettings>,
    request: ConnectRequest<'_>,
    dns: &Dns,
    policy: &AddressPolicy,
) -> Result<Socket, ConnectError> {
    let restricted_policy = settings.is_dynamic_resolver.then(|| policy.for_dynamic_resolver());
    let policy = restricted_policy.as_ref().unwrap_or(policy);
    let socket = socket(&target.address, Some(settings), request.receive_buffer, dns, policy).await?;

    let mut socket = socket.managed(settings, request.permit)?;
    if let Some(version) = settings.options.proxy_protocol {
        socket.write_all(&proxy_header::encode(version, request.client.copied())).await?;
    }
    Ok(socket)
}

/// Opens a socket to an IP address, a DNS name or a Unix socket.
///
/// `receive_buffer`, which may ask for a small buffer, applies only to an IP address. A DNS name may belong to a distant
/// host, and a small buffer would slow that connection down.
async fn socket(
    address: &EndpointAddress,
    settings: Option<&ConnectionSettings>,
    receive_buffer: ReceiveBuffer,
    dns: &Dns,
    policy: &AddressPolicy,
) -> Result<Socket, ConnectError> {
    match address {
        EndpointAddress::Socket(address) => tcp(*address, receive_buffer, policy).await,
        // Boxed, so that connections to plain addresses do not pay for the size of this future.
        EndpointAddress::Name { .. } | EndpointAddress::AbsoluteName { .. } => {
            Box::pin(tcp_by_name(address, settings, dns, policy)).await
        }
        EndpointAddress::Unix(_) if !policy.scope.admits_unix() => Err(Reason::EndpointForbidden.into()),
        EndpointAddress::Unix(path) => {
            let counted = CountedSocket::reserve().await.ok_or(Reason::Overloaded)?;
            Ok(Socket::Unix(UnixStream::connect(&**path).await?, counted))
        }
    }
}

/// Resolves an endpoint's name. Returns those of its addresses that the policy allows, in the order to try them, and its
/// entry in the DNS cache. Fails rather than returning no address.
async fn resolve(
    address: &EndpointAddress,
    settings: Option<&ConnectionSettings>,
    dns: &Dns,
    policy: &AddressPolicy,
) -> Result<(Vec<SocketAddr>, CachedName), ConnectError> {
    policy.require_own_namespace()?;
    let (name, port) = address.dns_name().ok_or(Reason::ResolveFailed)?;
    let (mut addresses, cached_name) = dns.resolve(&name, port, LookupOptions::new(settings)).await?;

    if let Some(family) = settings.and_then(|settings| settings.dns.family) {
        keep_family(&mut addresses, family);
        if addresses.is_empty() {
            return Err(LookupError::NotFound.into());
        }
    }

    addresses.retain(|address| policy.scope.admits(address.ip()));
    if addresses.is_empty() { Err(Reason::EndpointForbidden.into()) } else { Ok((addresses, cached_name)) }
}

/// Keeps only the addresses of the configured IP family. If a family is only preferred and has no address, the other
/// family is kept.
fn keep_family(addresses: &mut Vec<SocketAddr>, family: DnsFamily) {
    let wants_ipv4 = match family {
        DnsFamily::Both => return,
        DnsFamily::Ipv4 => true,
        DnsFamily::Ipv6 => false,
        DnsFamily::Ipv4Preferred => addresses.iter().any(SocketAddr::is_ipv4),
        // IPv4 is used only if there is no IPv6 address.
        DnsFamily::Ipv6Preferred => addresses.iter().all(SocketAddr::is_ipv4),
    };
    addresses.retain(|address| address.is_ipv4() == wants_ipv4);
}

/// Connects to a DNS name. If its cached addresses fail or stay silent, looks the name up again, and tries any new ones.
async fn tcp_by_name(
    address: &EndpointAddress,
    settings: Option<&ConnectionSettings>,
    dns: &Dns,
    policy: &AddressPolicy,
) -> Result<Socket, ConnectError> {
    let (addresses, name) = resolve(address, settings, dns, policy).await?;
    let mut connecting = pin!(tcp_to_any(&addresses, &name, policy));
    let failure = match tokio::time::timeout(SILENT_CONNECT_TIME, &mut connecting).await {
        Ok(Ok(socket)) => return Ok(socket),
        Ok(Err(error)) => Some(error),
        Err(_) => None, // still connecting
    };

    // The host may have moved to another address, as a container does when it is created again.
    dns.refresh_early(&name).await;
    let (new_addresses, name) = resolve(address, settings, dns, policy).await?;
    if new_addresses.iter().any(|address| !addresses.contains(address)) {
        return tcp_to_any(&new_addresses, &name, policy).await;
    }
    match failure {
        Some(error) => Err(error),
        None => connecting.await,
    }
}

/// Connects to one of a name's addresses.
async fn tcp_to_any(
    addresses: &[SocketAddr],
    name: &CachedName,
    policy: &AddressPolicy,
) -> Result<Socket, ConnectError> {
    let attempt = |address| async move {
        let socket = tcp(address, ReceiveBuffer::Default, policy).await?;

        // The lease lets the pool notice when the name no longer has this address.
        Ok::<_, ConnectError>(socket.leased(name.lease(address)))
    };
    let record = |address, is_reachable| name.record(address, is_reachable);
    let connected = happy_eyeballs::connect(addresses, attempt, record).await;
    // We report the error of the first address, which is the preferred one. The others may have failed merely because this
    // host has no route for their IP family.
    connected.map_err(|errors| errors.into_iter().next().unwrap_or(Reason::ResolveFailed.into()))
}

/// Opens a TCP connection to an IP address, if the policy allows it, from the policy's network namespace.
pub(super) async fn tcp(
    address: SocketAddr,
    buffer: ReceiveBuffer,
    policy: &AddressPolicy,
) -> Result<Socket, ConnectError> {
    if !policy.scope.admits(address.ip()) {
        return Err(Reason::EndpointForbidden.into());
    }

    let mut counted = CountedSocket::reserve().await.ok_or(Reason::Overloaded)?;
    let stream = match &policy.source {
        SocketSource::Process => {
            counted.receive_buffer = buffer;
            platform::tcp::connect(address, buffer.socket_option()).await?
        }
        // Boxed, so that connections outside mesh mode do not pay for the size of this future.
        SocketSource::Pod(pod) => {
            let stream = Box::pin(pod.connect(address)).await?;
            return Ok(Socket::Pod(Box::new(stream), counted));
        }
        SocketSource::Forbidden => return Err(Reason::EndpointForbidden.into()),
    };

    if policy.may_be_admin(address) {
        let local = stream.local_addr()?;
        let peer = stream.peer_addr()?;
        if policy.is_admin(peer, local) {
            return Err(Reason::EndpointForbidden.into());
        }
    }
    stream.set_nodelay(true)?;
    Ok(Socket::Tcp(stream, counted))
}

/// A UDP socket connected to an endpoint.
pub(crate) struct DatagramSocket {
    pub(crate) socket: UdpSocket,
    /// Set if the endpoint is a name with further addresses.
    pub(crate) alternatives: Option<Box<Alternatives>>,
}

/// The further addresses of a DNS name, which a UDP flow tries if its first address does not reply.
pub(crate) struct Alternatives {
    pub(crate) name: CachedName,
    /// The address that the flow starts with.
    pub(crate) first: SocketAddr,
    remaining: std::vec::IntoIter<SocketAddr>,
}

impl Alternatives {
    /// A writable socket to the next address. Addresses to which this host has no network route are skipped.
    pub(crate) async fn open_next(&mut self) -> Option<(SocketAddr, UdpSocket)> {
        for address in self.remaining.by_ref() {
            if let Ok(socket) = udp(address).await
                && socket.writable().await.is_ok()
            {
                return Some((address, socket));
            }
        }
        None
    }
}

/// Opens a UDP socket to an endpoint.
pub(super) async fn datagrams(
    address: &EndpointAddress,
    settings: Option<&ConnectionSettings>,
    dns: &Dns,
    policy: &AddressPolicy,
) -> Result<DatagramSocket, ProxyError> {
    policy.require_own_namespace().map_err(failed)?;
    let opened = match address {
        EndpointAddress::Socket(address) if policy.scope.admits(address.ip()) => {
            udp(*address).await.map(|socket| DatagramSocket { socket, alternatives: None })
        }
        EndpointAddress::Socket(_) | EndpointAddress::Unix(_) => Err(Reason::EndpointForbidden.into()),
        EndpointAddress::Name { .. } | EndpointAddress::AbsoluteName { .. } => {
            Box::pin(udp_by_name(address, settings, dns, policy)).await
        }
    };
    opened.map_err(|error| failed(error.reason))
}

/// Opens a UDP socket to the first address of a name to which this host has a network route. The remaining addresses are
/// kept as alternatives.
async fn udp_by_name(
    address: &EndpointAddress,
    settings: Option<&ConnectionSettings>,
    dns: &Dns,
    policy: &AddressPolicy,
) -> Result<DatagramSocket, ConnectError> {
    let (addresses, name) = resolve(address, settings, dns, policy).await?;
    let mut remaining = addresses.into_iter();
    while let Some(first) = remaining.next() {
        if let Ok(socket) = udp(first).await {
            let has_more = remaining.len() > 0;
            let alternatives = has_more.then(|| Box::new(Alternatives { name, first, remaining }));
            return Ok(DatagramSocket { socket, alternatives });
        }
    }
    Err(Reason::ConnectFailed.into())
}

async fn udp(address: SocketAddr) -> Result<UdpSocket, ConnectError> {
    let unspecified: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((unspecified, 0)).await?;
    socket.connect(address).await?;
    Ok(socket)
}

/// The error of an exchange that could not connect, and so has sent nothing.
pub(super) fn failed(reason: Reason) -> ProxyError {
    ProxyError::upstream(Stage::Connect, Replay::NothingSent, reason)
}

#[cfg(test)]
mod tests {
    use portcullis_model::Hostname;

    use super::*;

    #[test]
    fn the_admin_endpoint_is_recognized_under_every_address() {
        let at = |text: &str| text.parse::<SocketAddr>().unwrap();
        let admin = |text| AddressPolicy { admin: Some(at(text)), ..AddressPolicy::default() };
        let loopback = admin("127.0.0.1:9901");
        assert!(loopback.is_admin(at("127.0.0.1:9901"), at("127.0.0.1:40000")));
        assert!(loopback.is_admin(at("[::1]:9901"), at("[::1]:40000")));
        assert!(loopback.is_admin(at("[::ffff:127.0.0.1]:9901"), at("[::ffff:127.0.0.1]:40000")));
        assert!(!loopback.is_admin(at("127.0.0.1:9902"), at("127.0.0.1:40000")));
        assert!(!loopback.is_admin(at("10.0.0.7:9901"), at("10.0.0.5:40000")));
        let everywhere = admin("0.0.0.0:9901");
        assert!(everywhere.is_admin(at("10.0.0.5:9901"), at("10.0.0.5:40000")));
        assert!(!AddressPolicy::default().is_admin(at("127.0.0.1:9901"), at("127.0.0.1:40000")));
    }

    #[test]
    fn the_dns_family_selects_among_the_addresses() {
        let [v4, v6] = ["10.0.0.1:80", "[fd00::1]:80"].map(|text| text.parse::<SocketAddr>().unwrap());
        for (family, found, expected) in [
            (DnsFamily::Both, vec![v4, v6], vec![v4, v6]),
            (DnsFamily::Ipv4, vec![v6], vec![]),
            (DnsFamily::Ipv6, vec![v4, v6], vec![v6]),
            (DnsFamily::Ipv4Preferred, vec![v4, v6], vec![v4]),
            (DnsFamily::Ipv4Preferred, vec![v6], vec![v6]),
            (DnsFamily::Ipv6Preferred, vec![v4, v6], vec![v6]),
            (DnsFamily::Ipv6Preferred, vec![v4], vec![v4]),
        ] {
            let mut addresses = found;
            keep_family(&mut addresses, family);
            assert_eq!(addresses, expected, "{family:?}");
        }
    }

    #[tokio::test]
    async fn in_mesh_mode_nothing_connects_without_a_pod() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let policy = AddressPolicy { scope: UpstreamScope::Anywhere, ..AddressPolicy::for_mesh(None) };
        let (local, dns) = (listener.local_addr().unwrap(), Dns::default());
        let name =
            EndpointAddress::Name { hostname: Hostname::new("localhost").unwrap(), port: local.port() };
        for address in [EndpointAddress::Socket(local), name] {
            let tcp = socket(&address, None, ReceiveBuffer::Default, &dns, &policy).await.err().unwrap();
            let udp = datagrams(&address, None, &dns, &policy).await.err().unwrap();
            assert_eq!([tcp.reason, udp.reason], [Reason::EndpointForbidden; 2], "{address:?}");
        }
    }

    #[tokio::test]
    async fn resolved_names_and_unix_sockets_are_checked_against_the_scope() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let scope = UpstreamScope::Network { allowed: [].into(), unix: false };
        let guarded = AddressPolicy { scope, ..AddressPolicy::default() };
        let port = listener.local_addr().unwrap().port();
        let name = EndpointAddress::Name { hostname: Hostname::new("localhost").unwrap(), port };
        for address in [
            EndpointAddress::Socket(listener.local_addr().unwrap()),
            EndpointAddress::Unix("/x".into()),
            name.clone(),
        ] {
            let refused = socket(&address, None, ReceiveBuffer::Default, &Dns::default(), &guarded)
                .await
                .err()
                .unwrap();
            assert_eq!(refused.reason, Reason::EndpointForbidden, "{address:?}");
        }
        assert!(
            socket(&name, None, ReceiveBuffer::Default, &Dns::default(), &AddressPolicy::default())
                .await
                .is_ok()
        );
    }
}
