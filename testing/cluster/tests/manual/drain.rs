//! The drain of a node that has every controller, proxy and backend, while clients keep their connections busy.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpStream,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use portcullis_cluster_testing::{
    Additions,
    network::{FIRST_NODE, SECOND_NODE},
};

use crate::{
    installation::{Engine, Installation, text},
    load_balancer::LoadBalancer,
    manual::{DRAIN, INSTALL},
    traffic::Request,
};

/// The pause between a client's requests, which leaves processor time for the cluster.
const PAUSE: Duration = Duration::from_millis(20);

/// How a client uses its connections.
#[derive(Clone, Copy, Debug)]
enum Client {
    NewConnections,
    KeepAlive,
    /// It nearly always has a request in flight.
    SlowResponses,
}

#[tokio::test(flavor = "multi_thread")]
async fn draining_the_node_of_all_pods_loses_no_request_with_native_fleets() {
    drain_the_node_of_all_pods(Engine::Native).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn draining_the_node_of_all_pods_loses_no_request_with_envoy_fleets() {
    drain_the_node_of_all_pods(Engine::Envoy).await;
}

async fn drain_the_node_of_all_pods(engine: Engine) {
    let Some(installation) = Installation::start_with(engine, Additions::default()).await else { return };
    let load_balancer = install_on_second_node(&installation);
    assert_eq!(nodes_of_pods(&installation), [SECOND_NODE; 6]);

    let is_done = AtomicBool::new(false);
    let clients = [Client::NewConnections, Client::KeepAlive, Client::SlowResponses];
    let failures = thread::scope(|scope| {
        let running = clients.map(|client| {
            let load_balancer = load_balancer.clone();
            let is_done = &is_done;
            scope.spawn(move || client.run(load_balancer, is_done))
        });
        let drain = scope.spawn(|| {
            let command =
                DRAIN.block("kubectl drain").replace("NODE", &format!("{SECOND_NODE} --timeout 300s"));
            installation.run(&command);
            installation.await_gateway("default");
        });
        let drained = drain.join();
        is_done.store(true, Ordering::Relaxed);
        drained.unwrap();
        running.map(|client| client.join().unwrap()).concat()
    });
    assert_eq!(failures, [""; 0]);
    assert_eq!(nodes_of_pods(&installation), [FIRST_NODE; 6]);
}

fn install_on_second_node(installation: &Installation) -> LoadBalancer {
    installation.run(&format!("kubectl cordon {FIRST_NODE}; kubectl delete pods --selector app=shop"));
    installation.install_crds(&[]);
    installation.save("values.yaml", &DRAIN.block("podDisruptionBudget"));
    installation.install_chart("--values values.yaml");
    installation.apply(&INSTALL.block("kind: HTTPRoute"));
    let load_balancer = installation.await_gateway("default");
    Request::new(&load_balancer, "any.example", "/", 200).await_status();
    installation.run(&format!(
        "kubectl rollout status deployment/portcullis --namespace portcullis --timeout 120s
         kubectl rollout status deployment/shop --timeout 120s
         kubectl uncordon {FIRST_NODE}"
    ));
    load_balancer
}

/// The nodes of the controllers, the proxies and the backends.
fn nodes_of_pods(installation: &Installation) -> Vec<String> {
    let pods = installation.list("pods --all-namespaces --field-selector metadata.namespace!=kube-system");
    pods.iter().map(|pod| text(&pod["spec"]["nodeName"])).collect()
}

impl Client {
    /// Sends requests without retries, and returns what happened to those that did not get a 200 response.
    fn run(self, mut load_balancer: LoadBalancer, is_done: &AtomicBool) -> Vec<String> {
        let mut connection = None;
        let mut requests = 0;
        let mut failures = Vec::new();
        while !is_done.load(Ordering::Relaxed) {
            requests += 1;
            if let Err(error) = self.send(&mut load_balancer, &mut connection) {
                failures.push(format!("{self:?}, request {requests}: {error}"));
            }
            thread::sleep(PAUSE);
        }
        eprintln!("{self:?}: {} of {requests} requests failed", failures.len());
        failures
    }

    /// Sends one request, on the idle connection if there is one. Leaves the connection there if it can be reused.
    fn send(self, load_balancer: &mut LoadBalancer, idle: &mut Option<TcpStream>) -> io::Result<()> {
        let mut stream = idle.take().map_or_else(|| load_balancer.connect(), Ok)?;
        let target = if matches!(self, Self::SlowResponses) { "/?delay=2s" } else { "/" };
        stream.write_all(format!("GET {target} HTTP/1.1\r\nHost: any.example\r\n\r\n").as_bytes())?;

        let head = read_response(&stream)?;
        if !head.starts_with("http/1.1 200 ") {
            return Err(io::Error::other(head));
        }
        if !matches!(self, Self::NewConnections) && !head.contains("\nconnection: close\r") {
            *idle = Some(stream);
        }
        Ok(())
    }
}

/// Reads a whole response, and returns its head in lower case.
fn read_response(stream: &TcpStream) -> io::Result<String> {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    head.make_ascii_lowercase();

    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let length = length.ok_or_else(|| io::Error::other(head.clone()))?;
    reader.read_exact(&mut vec![0; length])?;
    Ok(head)
}
