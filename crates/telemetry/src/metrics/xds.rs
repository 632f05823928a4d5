//! Metrics of the configuration that a remote proxy receives from its controller.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters of received xDS messages.
#[derive(Debug, Default)]
pub struct XdsMetrics {
    messages: AtomicU64,
    bytes: AtomicU64,
    resources: AtomicU64,
    refused: AtomicU64,
}

impl XdsMetrics {
    /// Counts one message with its size in bytes, its resources, and how many of those were rejected.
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

    /// The name, help text and value of each counter. Empty before the first message, so that a proxy that has no
    /// remote controller does not export these metrics.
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
