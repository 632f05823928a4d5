//! A cloud's load balancer for a Service with `externalTrafficPolicy: Local`, which is the default of fleets.
//!
//! It sends connections to the node port of each node whose kube-proxy reports a ready pod of the Service.

use std::{
    io::{self, BufRead, BufReader, Write},
    net::{IpAddr, SocketAddr, TcpStream},
    time::{Duration, Instant},
};

const TIMEOUT: Duration = Duration::from_secs(10);

/// So it keeps sending to a node for up to this long after its last pod has begun to terminate.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(crate) struct LoadBalancer {
    nodes: Vec<IpAddr>,
    node_port: u16,
    health_check_port: u16,
    /// The next to use is first.
    healthy_nodes: Vec<IpAddr>,
    next_check: Instant,
}

impl LoadBalancer {
    pub(crate) fn new(nodes: Vec<IpAddr>, node_port: u16, health_check_port: u16) -> Self {
        Self { nodes, node_port, health_check_port, healthy_nodes: Vec::new(), next_check: Instant::now() }
    }

    /// Sends a request to the next healthy node, and returns the whole response.
    pub(crate) fn get(&mut self, host: &str, path: &str) -> io::Result<String> {
        get(self.next_address()?, host, path)
    }

    /// Like [`Self::get`], but does not wait for the connection's end, which Envoy delays by a second.
    pub(crate) fn status_line(&mut self, host: &str, path: &str) -> io::Result<String> {
        let stream = send(self.next_address()?, host, path)?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line)?;
        Ok(line)
    }

    /// Opens a connection to the next healthy node.
    pub(crate) fn connect(&mut self) -> io::Result<TcpStream> {
        connect(self.next_address()?)
    }

    fn next_address(&mut self) -> io::Result<SocketAddr> {
        if Instant::now() >= self.next_check {
            self.check_health();
        }
        let node = *self.healthy_nodes.first().ok_or_else(|| io::Error::other("no node is healthy"))?;
        self.healthy_nodes.rotate_left(1);
        Ok(SocketAddr::new(node, self.node_port))
    }

    /// If no node is healthy, the last healthy ones stay, as in the load balancers of clouds.
    fn check_health(&mut self) {
        let is_healthy = |node: &IpAddr| {
            let response = get(SocketAddr::new(*node, self.health_check_port), "node", "/healthz");
            response.is_ok_and(|response| response.starts_with("HTTP/1.1 200 "))
        };
        let healthy_nodes: Vec<IpAddr> = self.nodes.iter().copied().filter(is_healthy).collect();
        if !healthy_nodes.is_empty() {
            self.healthy_nodes = healthy_nodes;
        }
        self.next_check = Instant::now() + HEALTH_CHECK_INTERVAL;
    }
}

pub(crate) fn get(address: SocketAddr, host: &str, path: &str) -> io::Result<String> {
    io::read_to_string(send(address, host, path)?)
}

fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

fn send(address: SocketAddr, host: &str, path: &str) -> io::Result<TcpStream> {
    let mut stream = connect(address)?;
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").as_bytes())?;
    Ok(stream)
}
