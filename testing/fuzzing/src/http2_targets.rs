//! The encoding of request targets in HTTP/2 frames: splitting the input does not change the result, and the
//! result needs no further encoding.
//!
//! The first byte of the input gives the size of the pieces.

use portcullis_proxy::http2_with_encoded_targets;

pub(crate) fn run(input: &[u8]) {
    let Some((piece, frames)) = input.split_first() else { return };
    let whole = http2_with_encoded_targets(frames, frames.len());
    assert_eq!(http2_with_encoded_targets(frames, usize::from(*piece)), whole);
    let again = http2_with_encoded_targets(&whole, whole.len());
    assert!(whole.starts_with(&again)); // an unfinished header block at the end is withheld
}
