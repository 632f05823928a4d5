//! The ports that a running process cannot bind.
//!
//! That process serves a [`PortsReport`]. A command puts it in its own store, so that resolution words the conditions and
//! diagnostics exactly as it does there.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_controller_core::Snapshot;
use portcullis_model::Model;
use portcullis_store::{BindFailure, BindOutcome, BindPoint, Change, Report, Transport};
use serde::{Deserialize, Serialize};

use crate::Offline;
use crate::admin::AdminResponse;

/// The addresses that a running process cannot listen on.
#[derive(Debug, Deserialize, Serialize)]
pub struct PortsReport {
    unavailable: Vec<UnavailablePort>,
}

#[derive(Debug, Deserialize, Serialize)]
struct UnavailablePort {
    /// The address with the listener's own port, before any port offset.
    address: SocketAddr,
    /// `TCP` or `UDP`.
    protocol: String,
    error: Arc<str>,
}

impl PortsReport {
    /// The report's path on the admin address.
    pub const PATH: &str = "/ui/ports.json";

    pub(crate) fn from_snapshot(snapshot: &Snapshot) -> PortsReport {
        let mut unavailable = Vec::new();
        for point in bind_points(&snapshot.resolved.model) {
            let Some(BindOutcome::Failed { failure, message, .. }) = snapshot.store.bind(point) else {
                continue;
            };
            // These failures are not about the port.
            if matches!(failure, BindFailure::NotLocal | BindFailure::Refused) {
                continue;
            }
            unavailable.push(UnavailablePort {
                address: point.address,
                protocol: protocol(point).to_owned(),
                error: Arc::clone(message),
            });
        }
        PortsReport { unavailable }
    }

    /// The errors for `point`, which is one of the configuration's `points`.
    fn errors(&self, point: BindPoint, points: &[BindPoint]) -> Vec<&str> {
        self.unavailable.iter().filter(|port| port.concerns(point, points)).map(|port| &*port.error).collect()
    }
}

impl UnavailablePort {
    /// Whether this is the running process's form of `point`, which is one of the configuration's `points`.
    fn concerns(&self, point: BindPoint, points: &[BindPoint]) -> bool {
        if self.protocol != protocol(point) {
            return false;
        }
        if self.address == point.address {
            return true;
        }

        // A wildcard address stands for those that the process was given with `--bind`,
        // unless the configuration has such an address itself.
        let has_same_port_and_family =
            self.address.port() == point.address.port() && self.address.is_ipv4() == point.address.is_ipv4();
        let is_configured_itself = points.contains(&BindPoint { address: self.address, ..point });
        point.address.ip().is_unspecified() && has_same_port_and_family && !is_configured_itself
    }
}

impl Offline {
    /// Takes the ports that cannot be bound from the process with this admin address.
    ///
    /// Returns whether the process reports them. An older one does not, nor one that denies access to its dashboard.
    pub fn read_unavailable_ports(&mut self, admin: SocketAddr) -> bool {
        let Some(report) = fetch_report(admin) else { return false };
        let points: Vec<BindPoint> = bind_points(&self.resolver.resolved().model).collect();

        let mut changes = Vec::new();
        for &point in &points {
            let errors = report.errors(point, &points);
            if !errors.is_empty() {
                let outcome =
                    BindOutcome::Failed { failure: BindFailure::Other, message: errors.join("; ").into() };
                changes.push(Change::Report(Report::Bind(point, outcome)));
            }
        }

        let changed = self.store.apply(changes);
        self.resolver.update(&self.store, &changed);
        true
    }
}

/// Fetches the ports that cannot be bound. `None` if the process does not report them.
fn fetch_report(admin: SocketAddr) -> Option<PortsReport> {
    let response =
        AdminResponse::get(admin, PortsReport::PATH).ok().filter(|response| response.status() == 200)?;
    serde_json::from_reader(io::BufReader::new(response)).ok()
}

fn bind_points(model: &Model) -> impl Iterator<Item = BindPoint> {
    model.ports.keys().map(|address| BindPoint {
        transport: match address.transport {
            portcullis_model::Transport::Tcp => Transport::Tcp,
            portcullis_model::Transport::Udp => Transport::Udp,
        },
        address: SocketAddr::new(address.ip, address.port),
    })
}

fn protocol(point: BindPoint) -> &'static str {
    match point.transport {
        Transport::Tcp => "TCP",
        Transport::Udp => "UDP",
    }
}
