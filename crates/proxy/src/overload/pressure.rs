//! How near a resource is to its limit. docs/tasks/overload.md states these thresholds.

/// The steps of shedding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    #[default]
    Normal,
    /// What no request needs is given up: spare buffers and idle connections.
    Elevated,
    /// The heaviest users cannot grow.
    High,
    /// The heaviest users shrink.
    Critical,
}

/// The percentages of a limit at which the levels begin.
pub(super) struct Thresholds {
    pub(super) elevated: usize,
    pub(super) high: usize,
    pub(super) critical: usize,
}

/// The memory in use. The rest is for the program's code, and for what grows until shedding takes effect.
pub(super) const MEMORY: Thresholds = Thresholds { elevated: 65, high: 75, critical: 85 };

/// The percentage of memory, with the reserved socket buffers, at which heavy routes cannot grow.
pub(super) const COMMITTED_MEMORY: usize = 80;

/// The percentage of memory from which the limit counts as passed. The program's code needs the rest, and a cgroup would
/// end the process before it could report more.
pub(super) const EXHAUSTED_MEMORY: usize = 95;

/// The descriptors that requests hold.
pub(super) const REQUEST_DESCRIPTORS: Thresholds = Thresholds { elevated: 50, high: 70, critical: 80 };

/// The descriptors of all connections, with a request or without.
pub(super) const CONNECTION_DESCRIPTORS: Thresholds = Thresholds { elevated: 80, high: 88, critical: 92 };

/// The percentage of descriptors beyond which no connection to an endpoint is opened.
pub(super) const DESCRIPTORS_FOR_TRAFFIC: usize = 96;

/// Users that together hold less than this percentage of a limit are not shed. It would not help: something else,
/// such as a large configuration or another process of the cgroup, takes the rest.
pub(super) const WORTH_SHEDDING: usize = 6;

impl Thresholds {
    pub(super) fn level(&self, used: usize, limit: usize) -> Level {
        if used >= share(limit, self.critical) {
            Level::Critical
        } else if used >= share(limit, self.high) {
            Level::High
        } else if used >= share(limit, self.elevated) {
            Level::Elevated
        } else {
            Level::Normal
        }
    }
}

/// This percentage of an amount, rounded down.
pub(super) fn share(amount: usize, percent: usize) -> usize {
    amount / 100 * percent + amount % 100 * percent / 100
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_begins_at_its_threshold() {
        use Level::{Critical, Elevated, High, Normal};
        let levels = [649, 650, 749, 750, 849, 850, 2000].map(|used| MEMORY.level(used, 1000));
        assert_eq!(levels, [Normal, Elevated, Elevated, High, High, Critical, Critical]);
        assert_eq!(MEMORY.level(1 << 40, usize::MAX), Normal);
    }
}
