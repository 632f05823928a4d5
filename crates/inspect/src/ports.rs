//! Lets commands such as `check` see which ports a running process cannot bind.
//!
//! A command that only reads manifests assumes that every port can be bound. The running process knows better, and
//! serves a [`PortsReport`] on its admin address. The command fetches the report, adds the failures to its own store of
//! objects, and resolves the configuration again. It then shows the same status conditions and diagnostics as the
//! running process.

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
            // An address that is not this host's, and a listener that the engine has rejected, do not mean that the
            // port is unavailable. So they are not part of this report.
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

    /// The reported errors that apply to `point`, an address that the command's configuration would bind. `points` has
    /// all such addresses.
    fn errors(&self, point: BindPoint, points: &[BindPoint]) -> Vec<&str> {
        self.unavailable
            .iter()
            .filter(|port| port.applies_to(point, points))
            .map(|port| &*port.error)
            .collect()
    }
}

impl UnavailablePort {
    /// Whether this failure applies to `point`, an address that the command's configuration would bind. `points` has
    /// all such addresses.
    fn applies_to(&self, point: BindPoint, points: &[BindPoint]) -> bool {
        if self.protocol != protocol(point) {
            return false;
        }
        if self.address == point.address {
            return true;
        }

        // The running process may have been started with `--bind`, and then binds specific addresses where the command
        // assumes the wildcard address. So a failure on a specific address counts for the wildcard, unless the
        // configuration names that specific address too.
        let has_same_port_and_family =
            self.address.port() == point.address.port() && self.address.is_ipv4() == point.address.is_ipv4();
        let is_configured_itself = points.contains(&BindPoint { address: self.address, ..point });
        point.address.ip().is_unspecified() && has_same_port_and_family && !is_configured_itself
    }
}

impl Offline {
    /// Fetches the ports that cannot be bound from the process with this admin address, and resolves again.
    ///
    /// Returns whether the process gave a report. An older release does not, and neither does one that denies us access
    /// to its dashboard.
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
