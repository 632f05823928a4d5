//! Random numbers for load balancing.

use std::cell::Cell;
use std::hash::{BuildHasher, RandomState};

use crate::upstream::hash::mix;

/// 2^64 divided by the golden ratio. Its successive multiples, wrapping around, are spread evenly over all `u64` values.
pub(super) const GOLDEN_RATIO_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// A pseudo-random generator (SplitMix64). Not for cryptographic use.
pub(in crate::upstream) struct Random(Cell<u64>);

impl Default for Random {
    fn default() -> Random {
        Random(Cell::new(RandomState::new().hash_one(())))
    }
}

impl Random {
    #[cfg(test)]
    pub(super) fn seeded(seed: u64) -> Random {
        Random(Cell::new(seed))
    }

    pub(in crate::upstream) fn next(&self) -> u64 {
        self.0.set(self.0.get().wrapping_add(GOLDEN_RATIO_STEP));
        mix(self.0.get())
    }

    /// A random number to index with. It is below 2^31, so that adding two cannot overflow even a 32-bit `usize`.
    pub(in crate::upstream) fn index(&self) -> usize {
        (self.next() >> 33) as usize
    }

    /// A number from 0 to below 1.
    pub(in crate::upstream) fn fraction(&self) -> f64 {
        fraction(self.next())
    }
}

/// Scales a number to the range from 0 to below 1, using the 53 bits that an `f64` can hold.
pub(super) fn fraction(number: u64) -> f64 {
    (number >> 11) as f64 / (1u64 << 53) as f64
}

/// Maps 0, 1, 2, … to positions in `0..len`, such that any run of consecutive numbers is spread evenly over that range.
pub(in crate::upstream) fn spread(number: u64, len: usize) -> usize {
    (fraction(number.wrapping_mul(GOLDEN_RATIO_STEP)) * len as f64) as usize
}
