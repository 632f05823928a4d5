//! ORCA load reports: whatever an endpoint reports, its weight is positive and bounded, so that the weights of a
//! cluster always have a usable sum.

use portcullis_proxy::orca_weight;

pub(crate) fn run(input: &[u8]) {
    if let Some(weight) = std::str::from_utf8(input).ok().and_then(orca_weight) {
        assert!(weight > 0.0 && weight <= f64::from(u32::MAX), "{weight}");
    }
}
