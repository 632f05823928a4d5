//! Reads the controller's API requests from the audit log.

use std::{
    fs::File,
    io::{Read, Seek, SeekFrom},
};

use portcullis_cluster_testing::{Cluster, audit::AuditEvent};

/// A position in the audit log.
#[derive(Default)]
pub(crate) struct Audit {
    offset: u64,
}

impl Audit {
    /// The requests since the last call.
    pub(crate) fn new_events(&mut self, cluster: &Cluster) -> Vec<AuditEvent> {
        let Some(log) = cluster.log("audit") else { return Vec::new() };
        let mut file = File::open(log).unwrap();
        file.seek(SeekFrom::Start(self.offset)).unwrap();
        let mut text = String::new();
        file.read_to_string(&mut text).unwrap();
        // The last line may be incomplete.
        let complete_length = text.rfind('\n').map_or(0, |end| end + 1);
        self.offset += complete_length as u64;
        text[..complete_length].lines().filter_map(AuditEvent::read).collect()
    }

    /// The writes since the last call, except Lease renewals.
    pub(crate) fn writes(&mut self, cluster: &Cluster) -> Vec<AuditEvent> {
        let mut new_events = self.new_events(cluster);
        new_events
            .retain(|event| !matches!(&*event.verb, "get" | "list" | "watch") && event.resource != "leases");
        new_events
    }
}
