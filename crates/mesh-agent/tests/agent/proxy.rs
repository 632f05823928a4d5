//! A stand-in for the proxy, and where a pod's connections arrive.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use portcullis_mesh_agent::{AgentClient, AgentEvent};
use socket2::{SockRef, Socket};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::node::{Node, Pod, TIMEOUT, address, eventually};

#[derive(Debug, PartialEq)]
pub(crate) enum Event {
    Enrolled,
    HandedOver,
    Removed,
    Failed(String),
}

pub(crate) struct Proxy {
    pub(crate) client: AgentClient,
    pub(crate) listeners: BTreeMap<Arc<str>, Vec<TcpListener>>,
    events: UnboundedReceiver<AgentEvent>,
    runtime: Runtime,
}

impl Proxy {
    pub(crate) fn start(node: &Node, agent: &str) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let (client, events) = runtime.block_on(async { AgentClient::start(node.socket(agent)) });
        Self { client, listeners: BTreeMap::new(), events, runtime }
    }

    /// A proxy that has got the pod's listeners.
    pub(crate) fn serving(node: &Node, agent: &str, pod: &Pod, frontends: &[&str]) -> Self {
        let mut proxy = Self::start(node, agent);
        proxy.set(&[pod], frontends);
        assert_eq!(proxy.event(&pod.uid), Event::Enrolled);
        proxy
    }

    pub(crate) fn set(&self, pods: &[&Pod], frontends: &[&str]) {
        let frontends = Arc::new(frontends.iter().copied().map(address).collect());
        self.client
            .set_pods(pods.iter().map(|pod| (pod.uid.as_str().into(), Arc::clone(&frontends))).collect());
    }

    pub(crate) fn next_event(&mut self) -> (Arc<str>, Event) {
        let event = self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, self.events.recv()).await });
        let (pod, event) = match event.unwrap().unwrap() {
            AgentEvent::Enrolled { pod, listeners } => {
                self.listeners.insert(pod.clone(), listeners);
                return (pod, Event::Enrolled);
            }
            AgentEvent::HandedOver { pod } => (pod, Event::HandedOver),
            AgentEvent::Removed { pod } => (pod, Event::Removed),
            AgentEvent::Failed { pod, reason } => (pod, Event::Failed(reason)),
        };
        self.listeners.remove(&pod);
        (pod, event)
    }

    /// The next event, which must be about this pod.
    #[track_caller]
    pub(crate) fn event(&mut self, uid: &str) -> Event {
        let (pod, event) = self.next_event();
        assert_eq!(&*pod, uid, "{event:?}");
        event
    }

    pub(crate) fn addresses(&self, pod: &Pod) -> Vec<SocketAddr> {
        self.listeners[pod.uid.as_str()].iter().map(|listener| listener.local_addr().unwrap()).collect()
    }

    /// Waits on a runtime without timers or I/O, which is not the client's.
    pub(crate) fn socket(&self, uid: &str, is_ipv6: bool) -> io::Result<Socket> {
        Builder::new_current_thread().build()?.block_on(self.client.socket(uid, is_ipv6)).map(Socket::from)
    }

    pub(crate) fn upstream(&self, node: &Node, pod: &Pod, to: &str) -> Connection {
        let socket = self.socket(&pod.uid, address(to).is_ipv6()).unwrap();
        assert!(socket.nonblocking().unwrap());
        socket.connect_timeout(&address(to).into(), TIMEOUT).unwrap();
        self.accept(node, socket.into())
    }

    pub(crate) fn release(&self) {
        self.runtime.block_on(self.client.release());
    }

    pub(crate) fn connect(&self, node: &Node, pod: &Pod, to: &str) -> Connection {
        self.accept(node, pod.network.connect(to))
    }

    pub(crate) fn accept(&self, node: &Node, client: TcpStream) -> Connection {
        accept(self.listeners.values().flatten().chain(&node.services), client)
    }
}

/// Where a connection arrived.
#[derive(Debug, PartialEq)]
pub(crate) enum Arrival {
    /// With this original destination.
    Proxy(SocketAddr),
    Service,
}

pub(crate) fn redirected(frontend: &str) -> Arrival {
    Arrival::Proxy(address(frontend))
}

pub(crate) struct Connection {
    pub(crate) client: TcpStream,
    pub(crate) server: TcpStream,
    pub(crate) arrival: Arrival,
}

impl Connection {
    #[track_caller]
    pub(crate) fn assert_open(&self) {
        for (mut from, mut to) in [(&self.client, &self.server), (&self.server, &self.client)] {
            let mut received = [0; 4];
            from.write_all(b"ping").unwrap();
            to.set_read_timeout(Some(TIMEOUT)).unwrap();
            to.read_exact(&mut received).unwrap();
            assert_eq!(&received, b"ping");
        }
    }
}

/// The next connection at any of the listeners, which must be the client's.
pub(crate) fn accept<'a>(listeners: impl Iterator<Item = &'a TcpListener>, client: TcpStream) -> Connection {
    let listeners: Vec<_> = listeners.collect();
    let mut accepted = None;
    eventually(|| {
        accepted = listeners.iter().find_map(|listener| listener.accept().ok());
        accepted.is_some()
    });
    let (server, peer) = accepted.unwrap();
    let source = client.local_addr().unwrap();
    assert_eq!(peer, SocketAddr::new(source.ip().to_canonical(), source.port()));
    let socket = SockRef::from(&server);
    let arrival = if server.local_addr().unwrap().ip().is_loopback() {
        let original = if peer.is_ipv6() { socket.original_dst_v6() } else { socket.original_dst_v4() };
        Arrival::Proxy(original.unwrap().as_socket().unwrap())
    } else {
        Arrival::Service
    };
    Connection { client, server, arrival }
}

/// A connection that no proxy takes.
pub(crate) fn connect_directly(node: &Node, pod: &Pod, to: &str) -> Connection {
    accept(node.services.iter(), pod.network.connect(to))
}

pub(crate) fn read_error(mut stream: &TcpStream) -> io::ErrorKind {
    // Unlike `read`, this retries when the exit of a child process interrupts it.
    stream.read_exact(&mut [0]).unwrap_err().kind()
}
