//! Chunked bodies: the decoder agrees with a reference implementation, however the input is split.
//!
//! The first two bytes of the input give the split positions.

#[path = "../shared/http1/agreement.rs"]
mod agreement;
#[path = "../shared/http1/reference.rs"]
mod reference;

pub(crate) fn run(input: &[u8]) {
    let [a, b, input @ ..] = input else { return };
    let mut cuts = [usize::from(*a), usize::from(*a) + usize::from(*b)];
    cuts = cuts.map(|cut| cut.min(input.len()));
    agreement::assert_agreement(input, &cuts);
}
