//! An endpoint's health state, packed into one word so that workers need no lock.

/// An endpoint's health state. Times are milliseconds on the proxy's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::upstream) enum HealthState {
    /// The endpoint gets its full share of requests.
    Healthy,
    /// The endpoint is new or has returned, and is in slow start.
    SlowStart {
        /// When slow start began.
        since: u64,
    },
    /// Outlier detection has ejected the endpoint.
    Ejected {
        /// When the ejection ends.
        until: u64,
    },
}

// In a packed state, the lowest `TAG_BITS` bits say which state it is, and the other bits hold its time.
const SLOW_START: u64 = 1;
const EJECTED: u64 = 2;
const TAG_BITS: u32 = 2;

/// The least share of an endpoint in slow start: one tenth, as a fraction of 2^32.
const INITIAL_SHARE: u64 = (1 << 32) / 10;

impl HealthState {
    pub(super) const fn pack(self) -> u64 {
        match self {
            HealthState::Healthy => 0,
            HealthState::SlowStart { since } => (since << TAG_BITS) | SLOW_START,
            HealthState::Ejected { until } => (until << TAG_BITS) | EJECTED,
        }
    }

    pub(super) const fn unpack(packed: u64) -> HealthState {
        let time = packed >> TAG_BITS;
        match packed & ((1 << TAG_BITS) - 1) {
            SLOW_START => HealthState::SlowStart { since: time },
            EJECTED => HealthState::Ejected { until: time },
            _ => HealthState::Healthy,
        }
    }

    /// The state at time `now`. An expired ejection turns into slow start, and a finished slow start into `Healthy`.
    /// `slow_start` is the duration of slow start, and zero disables it.
    pub(super) const fn at(self, now: u64, slow_start: u64) -> HealthState {
        match self {
            HealthState::Ejected { until } if now >= until && slow_start == 0 => HealthState::Healthy,
            HealthState::Ejected { until } if now >= until => HealthState::SlowStart { since: now },
            HealthState::SlowStart { since } if now.saturating_sub(since) >= slow_start => {
                HealthState::Healthy
            }
            unchanged => unchanged,
        }
    }

    /// The share of its normal requests that the endpoint takes, as a fraction of 2^32. In slow start it grows linearly.
    pub(super) fn share(self, now: u64, slow_start: u64) -> u64 {
        const WHOLE: u64 = 1 << 32;
        match self {
            HealthState::Healthy => WHOLE,
            HealthState::Ejected { .. } => 0,
            HealthState::SlowStart { since } => {
                let elapsed = u128::from(now.saturating_sub(since)) * u128::from(WHOLE);
                let share = elapsed.checked_div(u128::from(slow_start)).unwrap_or(u128::from(WHOLE));
                u64::try_from(share).unwrap_or(WHOLE).clamp(INITIAL_SHARE, WHOLE)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packing_round_trips() {
        for state in [
            HealthState::Healthy,
            HealthState::SlowStart { since: 0 },
            HealthState::Ejected { until: u64::MAX >> 2 },
        ] {
            assert_eq!(HealthState::unpack(state.pack()), state);
        }
        assert_eq!(HealthState::Healthy.pack(), 0);
    }

    /// Ejected until 30 s, then ten seconds of slow start.
    #[test]
    fn an_ejected_endpoint_returns_with_a_slow_start() {
        let ejected = HealthState::Ejected { until: 30_000 };
        assert_eq!(ejected.at(29_999, 10_000), ejected);
        let back = ejected.at(30_000, 10_000);
        assert_eq!(back, HealthState::SlowStart { since: 30_000 });
        // Rounded down, so the initial share, just under a tenth, is 0.
        let tenths = |now| (back.share(now, 10_000) * 10) >> 32;
        assert_eq!([30_000, 35_000, 39_999].map(tenths), [0, 5, 9]);
        assert_eq!(back.share(30_000, 10_000), INITIAL_SHARE);
        assert_eq!(back.at(39_999, 10_000), back);
        assert_eq!(back.at(40_000, 10_000), HealthState::Healthy);
        assert_eq!(ejected.at(30_000, 0), HealthState::Healthy, "there is no slow start");
    }
}
