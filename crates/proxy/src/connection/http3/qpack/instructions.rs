//! Validates the QPACK encoder and decoder streams that a client opens (RFC 9204 §4.3, §4.4).
//!
//! These streams exist to maintain the dynamic table. We allow no dynamic table, so only one instruction is valid on
//! each stream, and it has no effect.

use super::Error;

/// The instruction "Set Dynamic Table Capacity" with a capacity of 0, which changes nothing (RFC 9204 §4.3.1).
const SET_ZERO_CAPACITY: u8 = 0x20;

/// The most bytes that may follow the first byte of an integer. Nine bytes of seven bits hold any 62-bit stream ID.
const MAX_CONTINUATION_BYTES: u8 = 9;

/// Validates the client's encoder stream. Without a dynamic table, `SET_ZERO_CAPACITY` is all that it may contain.
pub(in super::super) fn read_encoder_stream(bytes: &[u8]) -> Result<(), Error> {
    if bytes.iter().all(|byte| *byte == SET_ZERO_CAPACITY) { Ok(()) } else { Err(Error::Malformed) }
}

/// Validates the client's decoder stream. Only Stream Cancellation is valid (RFC 9204 §4.4.2), since there is
/// nothing to acknowledge.
#[derive(Default)]
pub(in super::super) struct DecoderStream {
    /// Inside an integer, how many continuation bytes may still follow.
    continuation_bytes_left: Option<u8>,
}

impl DecoderStream {
    /// Validates the next bytes of the stream. An instruction may continue in the next call.
    pub(in super::super) fn read(&mut self, bytes: &[u8]) -> Result<(), Error> {
        for byte in bytes {
            self.continuation_bytes_left = match self.continuation_bytes_left {
                // An instruction starts. Stream Cancellation is `01`, and a stream ID with a 6-bit prefix.
                None => {
                    let is_cancellation = byte & 0b1100_0000 == 0b0100_0000;
                    if !is_cancellation {
                        return Err(Error::Malformed);
                    }
                    let id_continues = byte & 0b0011_1111 == 0b0011_1111;
                    id_continues.then_some(MAX_CONTINUATION_BYTES)
                }
                Some(0) => return Err(Error::Malformed),
                Some(left) => {
                    let id_continues = byte & 0x80 != 0;
                    id_continues.then_some(left - 1)
                }
            };
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encoder_may_only_set_a_capacity_of_zero() {
        assert_eq!(read_encoder_stream(&[0x20, 0x20]), Ok(()));
        for instruction in [0x21, 0x3f, 0x80, 0x40, 0x00] {
            assert_eq!(read_encoder_stream(&[instruction]), Err(Error::Malformed), "{instruction:x}");
        }
    }

    #[test]
    fn a_decoder_may_cancel_streams_however_its_bytes_are_split() {
        let cancellations = [0x40, 0x44, 0x7f, 0x81, 0x01, 0x7e, 0x7f, 0x00];
        for piece_size in 1..=cancellations.len() {
            let mut decoder = DecoderStream::default();
            assert!(cancellations.chunks(piece_size).all(|part| decoder.read(part).is_ok()), "{piece_size}");
        }
        let endless = [&[0x7f][..], &[0xff; 10]].concat();
        for invalid in [&[0x80][..], &[0xff], &[0x01], &[0x00], &[0x44, 0x84], &endless] {
            assert_eq!(DecoderStream::default().read(invalid), Err(Error::Malformed), "{invalid:?}");
        }
    }
}
