//! Finds and rewrites `:path` in a header block (RFC 7541 §6).
//!
//! `h2` rejects some bytes in a target, so they are percent-encoded before it sees the block. Once the client indexes
//! such a target, its HPACK table would differ from that of `h2`. From then on new entries go into a `DynamicTable`
//! here, and references to them are written out as literals.

use super::table::{DynamicTable, Entry, EntryName, Location, MAX_TABLE_SIZE, locate};
use crate::connection::hpack::{self, CodedString, DecodingError, Reader};
use crate::http2::{encode_target, may_need_encoding};

/// A request has at most this many pseudo-headers, and they come first (RFC 9113 §8.3, RFC 8441 §4).
const PSEUDO_HEADERS: usize = 5;

/// One element of a header block.
enum Representation<'a> {
    Indexed(u64),
    Literal { name: Name<'a>, value: CodedString<'a>, is_inserted: bool },
    SizeUpdate(u64),
}

#[derive(Clone, Copy)]
enum Name<'a> {
    Indexed(u64),
    Literal(CodedString<'a>),
}

impl<'a> Representation<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<Representation<'a>, DecodingError> {
        // The high bits select the form: 1 indexed, 01 literal with indexing, 001 size update, else other literals.
        let (bits, is_inserted) = match reader.first() {
            0x80.. => return Ok(Representation::Indexed(reader.integer(7)?.1)),
            0x40.. => (6, true),
            0x20.. => return Ok(Representation::SizeUpdate(reader.integer(5)?.1)),
            _ => (4, false),
        };
        let name = match reader.integer(bits)?.1 {
            0 => Name::Literal(reader.coded_string(7)?),
            index => Name::Indexed(index),
        };
        Ok(Representation::Literal { name, value: reader.coded_string(7)?, is_inserted })
    }
}

impl Name<'_> {
    /// Whether it is `:path`, by the static table or spelled out. Encoders do not take that name from the dynamic
    /// table; if one did, `h2` would get its target unchanged.
    fn is_path(self) -> bool {
        match self {
            // The two `:path` entries of the static table (RFC 7541 Appendix A).
            Name::Indexed(index) => matches!(index, 4 | 5),
            Name::Literal(name) => {
                let mut decoded = Vec::new();
                name.bytes.len() <= b":path".len() && name.decode(&mut decoded).is_ok() && decoded == b":path"
            }
        }
    }
}

/// Whether the block has a `:path` that `h2` may reject. Only the pseudo-headers are read, and only `:path` is
/// decoded.
pub(super) fn needs_encoding(block: &[u8]) -> bool {
    let (mut reader, mut fields) = (Reader::new(block), 0);
    while fields < PSEUDO_HEADERS {
        match Representation::read(&mut reader) {
            Ok(Representation::Literal { name, value, .. }) if name.is_path() => {
                let mut found = false;
                return value.for_each(|byte| found |= may_need_encoding(byte)).is_ok() && found;
            }
            Ok(Representation::Indexed(4 | 5)) | Err(DecodingError) => return false,
            Ok(Representation::SizeUpdate(_)) => {}
            Ok(_) => fields += 1,
        }
    }
    false
}

/// The block with its `:path` encoded, in at most `limit` bytes. `table` is created if the client indexes a target
/// that changes.
pub(super) fn rewrite(
    block: &[u8],
    table: &mut Option<Box<DynamicTable>>,
    limit: usize,
) -> Result<Vec<u8>, DecodingError> {
    let (mut reader, mut out) = (Reader::new(block), Vec::with_capacity(block.len()));
    while !reader.is_empty() {
        let start = reader.rest();
        let representation = Representation::read(&mut reader)?;
        let original = start.get(..start.len() - reader.rest().len()).unwrap_or_default();
        match representation {
            Representation::Indexed(index) => match locate(table.as_deref(), index)? {
                Location::Here(entry) => entry.write(&mut out),
                Location::InDecoder(index) => hpack::write(&mut out, 0x80, 7, index),
            },
            Representation::Literal { name, value, is_inserted } => {
                let name = entry_name(name, table.as_deref())?;
                let target = if name.is_path { changed_target(value)? } else { None };
                if table.is_none() && target.is_none() {
                    out.extend_from_slice(original);
                } else {
                    let encoded = target.as_deref().map(|bytes| CodedString { is_huffman: false, bytes });
                    let entry = Entry::new(name, value, encoded.unwrap_or(value));
                    entry.write(&mut out);
                    if is_inserted {
                        table.get_or_insert_default().insert(entry);
                    }
                }
            }
            Representation::SizeUpdate(_) if table.is_none() => out.extend_from_slice(original),
            Representation::SizeUpdate(size) if size > MAX_TABLE_SIZE as u64 => return Err(DecodingError),
            // Entries of the table may refer to names in the table of `h2`, so that must not shrink.
            Representation::SizeUpdate(_) => {}
        }
        if out.len() > limit {
            return Err(DecodingError);
        }
    }
    Ok(out)
}

fn entry_name(name: Name<'_>, table: Option<&DynamicTable>) -> Result<EntryName, DecodingError> {
    Ok(match name {
        Name::Literal(text) => EntryName::literal(text, name.is_path()),
        Name::Indexed(index) => match locate(table, index)? {
            Location::Here(entry) => entry.name.clone(),
            Location::InDecoder(index) => EntryName::indexed(index, name.is_path()),
        },
    })
}

/// The encoded target, if it differs.
fn changed_target(value: CodedString<'_>) -> Result<Option<Vec<u8>>, DecodingError> {
    let mut target = Vec::new();
    value.decode(&mut target)?;
    Ok(Some(encode_target(&target)).filter(|encoded| *encoded != target))
}
