//! What was taken from a controller, where there is one.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters of configuration that came over the network.
#[derive(Debug, Default)]
pub struct XdsMetrics {
    messages: AtomicU64,
    bytes: AtomicU64,
    resources: AtomicU64,
    refused: AtomicU64,
}

impl XdsMetrics {
    /// A message of so many bytes was taken, with so many resources, some of which are refused.
    pub fn add(&self, bytes: u64, resources: u64, refused: u64) {
        let counts = [
            (&self.messages, 1),
            (&self.bytes, bytes),
            (&self.resources, resources),
            (&self.refused, refused),
        ];
        for (counter, count) in counts {
            counter.fetch_add(count, Ordering::Relaxed);
        }
    }

    /// Name, help and value of each; none where nothing was ever taken.
    pub(crate) fn counters(&self) -> Vec<(&'static str, &'static str, u64)> {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        if read(&self.messages) == 0 {
            return Vec::new();
        }
        vec![
            ("messages", "Messages from a controller.", read(&self.messages)),
            ("bytes", "Bytes of messages from a controller.", read(&self.bytes)),
            ("resources", "Resources that a controller added, changed or removed.", read(&self.resources)),
            ("refused_resources", "Resources from a controller that were rejected.", read(&self.refused)),
        ]
    }
}
