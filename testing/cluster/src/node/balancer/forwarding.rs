//! Forwards TCP connections and UDP datagrams.

use std::{
    collections::HashMap,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream, UdpSocket},
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::frontends::{Frontend, Transport};

/// The idle timeout of a UDP session.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay before retrying a failed bind.
const RETRY: Duration = Duration::from_millis(200);

type Endpoints = watch::Receiver<Arc<[SocketAddr]>>;

/// Listens until dropped, which also closes open connections.
pub(super) async fn forward(frontend: Frontend, endpoints: Endpoints) {
    loop {
        let ended = match frontend.transport {
            Transport::Tcp => forward_tcp(frontend, &endpoints).await,
            Transport::Udp => forward_udp(frontend, &endpoints).await,
        };
        if let Err(error) = ended {
            tracing::warn!(?frontend, %error, "load balancer listener failed; retrying");
        }
        sleep(RETRY).await;
    }
}

async fn forward_tcp(frontend: Frontend, endpoints: &Endpoints) -> io::Result<()> {
    let listener = TcpListener::bind(frontend.address).await?;
    let mut connections = JoinSet::new();
    let mut counter = 0;
    loop {
        while connections.try_join_next().is_some() {}
        let (mut client, _) = listener.accept().await?;
        let candidates = round_robin(endpoints, &mut counter);
        connections.spawn(async move {
            for endpoint in candidates {
                if let Ok(mut server) = TcpStream::connect(endpoint).await {
                    let _ = (client.set_nodelay(true), server.set_nodelay(true));
                    let _ = copy_bidirectional(&mut client, &mut server).await;
                    return;
                }
            }
        });
    }
}

/// The endpoints in round-robin order.
fn round_robin(endpoints: &Endpoints, counter: &mut usize) -> Vec<SocketAddr> {
    let endpoints = endpoints.borrow();
    *counter = counter.wrapping_add(1);
    let first = counter.checked_rem(endpoints.len()).unwrap_or_default();
    let (before, after) = endpoints.split_at(first);
    [after, before].concat()
}

/// Gives each client address a session: a socket connected to one endpoint, with a task that relays its responses.
/// The session is removed when that task ends.
async fn forward_udp(frontend: Frontend, endpoints: &Endpoints) -> io::Result<()> {
    let listener = Arc::new(UdpSocket::bind(frontend.address).await?);
    let mut sessions: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
    let mut responses = JoinSet::new();
    let (mut buffer, mut counter) = (vec![0; 65_536], 0);
    loop {
        let (length, client) = tokio::select! {
            received = listener.recv_from(&mut buffer) => received?,
            Some(Ok(client)) = responses.join_next() => {
                sessions.remove(&client);
                continue;
            }
        };
        let session = match sessions.get(&client) {
            Some(session) => Arc::clone(session),
            None => {
                let Some(endpoint) = round_robin(endpoints, &mut counter).first().copied() else { continue };
                let any: IpAddr = if endpoint.is_ipv4() {
                    Ipv4Addr::UNSPECIFIED.into()
                } else {
                    Ipv6Addr::UNSPECIFIED.into()
                };
                let session = Arc::new(UdpSocket::bind((any, 0)).await?);
                session.connect(endpoint).await?;
                responses.spawn(relay_responses(Arc::clone(&session), Arc::clone(&listener), client));
                sessions.insert(client, Arc::clone(&session));
                session
            }
        };
        // UDP may drop datagrams.
        let _ = session.send(buffer.get(..length).unwrap_or_default()).await;
    }
}

/// Relays responses until the session is idle, then returns the client's address.
async fn relay_responses(
    session: Arc<UdpSocket>,
    listener: Arc<UdpSocket>,
    client: SocketAddr,
) -> SocketAddr {
    let mut buffer = vec![0; 65_536];
    while let Ok(Ok(length)) = timeout(IDLE_TIMEOUT, session.recv(&mut buffer)).await {
        let _ = listener.send_to(buffer.get(..length).unwrap_or_default(), client).await;
    }
    client
}
