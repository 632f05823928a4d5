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
    /// With the listener's port, before any port offset.
    address: SocketAddr,
    /// `TCP` or `UDP`.
    protocol: String,
    error: Arc<str>,
}

impl PortsReport {
    /// Where it is on the admin address.
    pub const PATH: &str = "/ui/ports.json";

    pub(crate) fn of(snapshot: &Snapshot) -> PortsReport {
        let unavailable = bind_points(&snapshot.resolved.model).filter_map(|point| {
            match snapshot.store.bind(point)? {
                // Neither is about the port.
                BindOutcome::Bound
                | BindOutcome::Failed { failure: BindFailure::NotLocal | BindFailure::Refused, .. } => None,
                BindOutcome::Failed { message, .. } => Some(UnavailablePort {
                    address: point.address,
                    protocol: protocol(point).to_owned(),
                    error: Arc::clone(message),
                }),
            }
        });
        PortsReport { unavailable: unavailable.collect() }
    }

    /// The errors for one of `points`. A wildcard address stands for those that the process was given with `--bind`.
    fn errors(&self, point: BindPoint, points: &[BindPoint]) -> Vec<&str> {
        let is_about_point = |port: &&UnavailablePort| {
            let (ours, theirs) = (point.address, port.address);
            let is_default = ours.ip().is_unspecified()
                && (ours.port(), ours.is_ipv4()) == (theirs.port(), theirs.is_ipv4())
                && !points.contains(&BindPoint { address: theirs, ..point });
            port.protocol == protocol(point) && (ours == theirs || is_default)
        };
        self.unavailable.iter().filter(is_about_point).map(|port| &*port.error).collect()
    }
}

impl Offline {
    /// Takes the ports that cannot be bound from the process with this admin address. Returns whether it reports them: an
    /// older one does not, nor one that denies access to its dashboard.
    pub fn read_unavailable_ports(&mut self, admin: SocketAddr) -> bool {
        let Some(report) = fetch_report(admin) else { return false };
        let points: Vec<BindPoint> = bind_points(&self.resolver.resolved().model).collect();
        let changed = self.store.apply(points.iter().filter_map(|point| {
            let errors = report.errors(*point, &points);
            let outcome =
                BindOutcome::Failed { failure: BindFailure::Other, message: errors.join("; ").into() };
            (!errors.is_empty()).then_some(Change::Report(Report::Bind(*point, outcome)))
        }));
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
