//! Runs the programs of `testing/grpc` and `testing/http2`.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;

use portcullis_e2e::program;
use serde_json::Value;

use crate::grpc_go::{Server, build_go_program};
use crate::python;
use crate::real_programs::{are_installed, command, run_ok};

pub(super) const OK: &str = "grpc-status 0";
pub(super) const CANCELLED: &str = "grpc-status 1";
pub(super) const DEADLINE_EXCEEDED: &str = "grpc-status 4";
pub(super) const UNAVAILABLE: &str = "grpc-status 14";

/// How many of a client's requests had each outcome.
pub(super) type Outcomes = BTreeMap<String, usize>;

pub(super) fn outcomes(counts: &[(&str, usize)]) -> Outcomes {
    counts.iter().map(|(outcome, count)| ((*outcome).to_owned(), *count)).collect()
}

fn run_client(client: &mut Command) -> Outcomes {
    serde_json::from_slice(&run_ok(client).stdout).unwrap()
}

/// A gRPC library, as a client or a server of `test.Peer`.
pub(super) enum Grpc {
    /// With the program.
    Go(PathBuf),
    /// With the interpreter.
    Python(PathBuf),
}

impl Grpc {
    pub(super) fn go() -> Option<Grpc> {
        build_go_program("grpc-server", ".").map(Grpc::Go)
    }

    pub(super) fn python() -> Option<Grpc> {
        python::with_requirements("testing/grpc/requirements.txt").map(Grpc::Python)
    }

    fn command(&self) -> Command {
        match self {
            Grpc::Go(program) => Command::new(program),
            Grpc::Python(interpreter) => {
                let mut command = Command::new(interpreter);
                command.arg(program::root().join("testing/grpc/peer.py"));
                command
            }
        }
    }

    pub(super) fn serve(&self) -> Server {
        Server::spawn(&mut self.command())
    }

    pub(super) fn serve_streams(&self, max_streams: u32) -> Server {
        Server::spawn(self.command().arg(format!("--max-streams={max_streams}")))
    }

    /// Runs a scenario with this number of calls or messages.
    pub(super) fn call(&self, address: SocketAddr, scenario: &str, count: usize) -> Outcomes {
        let options =
            [format!("--call={address}"), format!("--scenario={scenario}"), format!("--count={count}")];
        run_client(self.command().args(options))
    }
}

/// Node's `http2` module.
pub(super) struct Node;

impl Node {
    pub(super) fn installed() -> Option<Node> {
        are_installed(&["node"]).then_some(Node)
    }

    #[expect(clippy::unused_self, reason = "the value shows that Node is installed")]
    fn command(&self, script: &str) -> Command {
        let mut node = command("node");
        node.arg(program::root().join("testing/http2").join(script));
        node
    }

    pub(super) fn serve(&self) -> Server {
        Server::spawn(&mut self.command("http2_server.js"))
    }

    pub(super) fn serve_streams(&self, max_streams: u32) -> Server {
        Server::spawn(self.command("http2_server.js").arg(max_streams.to_string()))
    }

    /// Runs a scenario, which is given with its arguments.
    pub(super) fn request(&self, address: SocketAddr, scenario: &str) -> Outcomes {
        run_client(self.command("http2_client.js").arg(address.to_string()).args(scenario.split(' ')))
    }
}

pub(super) fn address(server: &Server) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, server.port))
}

/// One of the counts of a Node server.
pub(super) fn server_count(server: &Server, name: &str) -> u64 {
    let url = format!("http://{}/counts", address(server));
    let output = run_ok(command("curl").args(["-q", "--silent", "--http2-prior-knowledge", &url]));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()[name].as_u64().unwrap()
}
