//! Counts streams that ended before their response did.

use std::time::{Duration, Instant};

/// The window in which resets are counted.
const WINDOW: Duration = Duration::from_secs(10);

/// Streams that the client recently reset, or made us reset. A reset costs the client nothing and us a request
/// (CVE-2023-44487 rapid reset, CVE-2025-8671 MadeYouReset), so their number is limited.
pub(super) struct ResetCounter {
    limit: usize,
    since: Instant,
    count: usize,
}

impl ResetCounter {
    pub(super) fn new(limit: usize) -> ResetCounter {
        ResetCounter { limit, since: Instant::now(), count: 0 }
    }

    pub(super) fn count(&mut self) {
        if self.since.elapsed() > WINDOW {
            (self.since, self.count) = (Instant::now(), 0);
        }
        self.count += 1;
    }

    pub(super) fn exceeded(&self) -> bool {
        self.count > self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resets_are_counted_per_window() {
        let mut resets = ResetCounter::new(2);
        resets.count();
        resets.count();
        assert!(!resets.exceeded());
        resets.count();
        assert!(resets.exceeded());
        resets.since = Instant::now().checked_sub(WINDOW * 2).unwrap();
        resets.count();
        assert!(!resets.exceeded());
    }
}
