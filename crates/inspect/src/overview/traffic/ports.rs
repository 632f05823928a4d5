//! Lists the ports whose connections have a problem.
//!
//! The problem itself names only a Gateway, which may have many hosts. The overview by host needs the port and the
//! server name, to tell which hosts are affected.

use portcullis_model::Origin;

use super::{Subject, TrafficMonitor};

/// A port whose connections have a symptom.
#[derive(Clone, Debug)]
pub(in crate::overview) struct TroubledPort {
    /// The port's Gateway. `None` if that is not known.
    pub(in crate::overview) gateway: Option<Origin>,
    /// The port, including the port offset.
    pub(in crate::overview) port: u16,
    /// The server name, if only its handshakes are affected.
    pub(in crate::overview) host: Option<String>,
}

impl TrafficMonitor {
    pub(in crate::overview) fn troubled_ports(&self) -> Vec<TroubledPort> {
        let mut ports = Vec::new();
        for (subject, symptoms) in self.symptoms() {
            if let Subject::Port { gateway, port: Some(port), host } = subject
                && !symptoms.is_empty()
            {
                ports.push(TroubledPort { gateway: gateway.clone(), port: *port, host: host.clone() });
            }
        }
        ports
    }
}
