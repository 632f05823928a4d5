//! Header compression (RFC 7541). Its integers and strings are public, because QPACK uses them too (RFC 9204 §4.1).

mod decoder;
mod encoder;
mod huffman;
mod primitives;
mod static_table;

pub(crate) use decoder::Decoder;
pub(crate) use encoder::Encoder;
pub use primitives::{DecodingError, Reader, write_integer};

/// The largest dynamic table in either direction, in bytes: the default of SETTINGS_HEADER_TABLE_SIZE.
const MAX_TABLE_BYTES: usize = 4096;

/// What a field counts for besides its name and value, in bytes (RFC 7541 §4.1).
pub(crate) const FIELD_OVERHEAD: usize = 32;
