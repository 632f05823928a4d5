//! Chunked bodies: the decoder agrees with a reference implementation, however the input is split. The
//! decoder for responses differs from it only where it reports a repair.
//!
//! The first two bytes of the input give the split positions.

#[path = "../shared/http1/agreement.rs"]
mod agreement;
#[path = "../shared/http1/reference.rs"]
mod reference;

use portcullis_http1::{BodyDecoder, BodyError, ChunkLimits, Framing, Piece};

pub(crate) fn run(input: &[u8]) {
    let [a, b, input @ ..] = input else { return };
    let mut cuts = [usize::from(*a), usize::from(*a) + usize::from(*b)];
    cuts = cuts.map(|cut| cut.min(input.len()));
    agreement::assert_agreement(input, &cuts);
    let mut lenient = BodyDecoder::for_responses(ChunkLimits::default());
    let response = decode(&mut lenient, input, input.len());
    assert!(lenient.was_repaired() || response == decode(&mut BodyDecoder::default(), input, input.len()));
    assert_eq!(decode(&mut lenient, input, usize::from(*a)), response);
}

/// The data, and the number of bytes consumed, if the decoder gets at most `step` bytes at a time.
fn decode(decoder: &mut BodyDecoder, input: &[u8], step: usize) -> Result<(Vec<u8>, usize), BodyError> {
    decoder.start(Framing::Chunked);
    let (mut data, mut used) = (Vec::new(), 0);
    while used < input.len() && !decoder.is_ended() {
        let (consumed, piece) = decoder.decode(&input[used..input.len().min(used + step.max(1))])?;
        if let Piece::Data(piece) = piece {
            data.extend_from_slice(piece);
        }
        used += consumed;
    }
    Ok((data, used))
}
