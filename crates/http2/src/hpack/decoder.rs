//! Decodes header blocks (RFC 7541 §6).
//!
//! A field is validated once, when it arrives as a literal. The tables hold the result, and the field as a line of
//! HTTP/1 (`name: value\r\n`), which is also how a decoded block stores it. A field that arrives as an index into a
//! table therefore costs only one copy.

use std::collections::VecDeque;
use std::sync::LazyLock;

use super::{DecodingError, MAX_TABLE_BYTES, Reader, static_table};
use crate::error::ConnectionError;
use crate::header_block::{FieldInfo, HeaderBlock, NameKind};
use crate::pool;

/// A field in the static or the dynamic table.
struct Entry {
    /// `name: value\r\n`
    line: Box<[u8]>,
    info: FieldInfo,
}

static STATIC_TABLE: LazyLock<[Entry; static_table::FIELDS.len()]> = LazyLock::new(|| {
    static_table::FIELDS.map(|(name, value)| Entry {
        line: format!("{name}: {value}\r\n").into_bytes().into(),
        info: FieldInfo::new(name.len(), NameKind::from_name(name.as_bytes()), value.as_bytes()),
    })
});

pub(crate) struct Decoder {
    /// The dynamic table, newest first.
    table: VecDeque<Entry>,
    /// The size of the dynamic table, in bytes (§4.1).
    size: usize,
    /// The limit on `size`, which the peer sets with size updates.
    max_size: usize,
}

impl From<DecodingError> for ConnectionError {
    fn from(_: DecodingError) -> ConnectionError {
        ConnectionError::COMPRESSION
    }
}

impl Decoder {
    pub(crate) fn new() -> Decoder {
        Decoder { table: VecDeque::new(), size: 0, max_size: MAX_TABLE_BYTES }
    }

    /// Decodes a whole block into `decoded`. An index of one byte can refer to a field of kilobytes, so a small block can
    /// expand enormously. Decoding therefore fails once the header list exceeds `max_bytes`.
    pub(crate) fn decode(
        &mut self,
        block: &[u8],
        decoded: &mut HeaderBlock,
        max_bytes: usize,
    ) -> Result<(), ConnectionError> {
        let mut reader = Reader::new(block);

        // Dynamic table size updates (§6.3), which may only be at the start of a block.
        while let 0x20..0x40 = reader.first() {
            let (_, size) = reader.integer(5)?;
            self.max_size = match usize::try_from(size) {
                Ok(size) if size <= MAX_TABLE_BYTES => size,
                _ => return Err(DecodingError.into()),
            };
            self.evict();
        }

        let mut line = pool::take_buffer();
        while !reader.is_empty() {
            // The high bits of the first byte say how the field is represented. Its remaining 7, 6 or 4 bits start an index.
            match reader.first() {
                // An indexed field (§6.1).
                0x80.. => {
                    let (_, index) = reader.integer(7)?;
                    let entry = self.entry(index)?;
                    decoded.push(&entry.line, entry.info);
                }
                // A literal field that is added to the table (§6.2.1).
                0x40.. => {
                    let info = self.read_literal(&mut reader, 6, &mut line)?;
                    decoded.push(&line, info);
                    self.insert(Entry { line: line.as_slice().into(), info });
                }
                0x20.. => return Err(DecodingError.into()), // a size update must come first (§4.2)
                // A literal field that is not added to the table (§6.2.2, §6.2.3).
                _ => {
                    let info = self.read_literal(&mut reader, 4, &mut line)?;
                    decoded.push(&line, info);
                }
            }
            if decoded.size() > max_bytes {
                return Err(ConnectionError::ExcessiveLoad);
            }
        }

        pool::give_back_buffer(line);
        Ok(())
    }

    /// The entry with this index. Indexes start at 1, and the dynamic table follows the static one (§2.3.3).
    fn entry(&self, index: u64) -> Result<&Entry, DecodingError> {
        let index = usize::try_from(index).map_err(|_| DecodingError)?;
        let position = index.checked_sub(1).ok_or(DecodingError)?;

        let entry = match position.checked_sub(static_table::FIELDS.len()) {
            None => STATIC_TABLE.get(position),
            Some(dynamic_position) => self.table.get(dynamic_position),
        };
        entry.ok_or(DecodingError)
    }

    /// Reads a literal field into `line`, as `name: value\r\n`. The field starts with the index of its name, which begins
    /// in the low `prefix_bits` bits of the first byte (§5.1).
    fn read_literal(
        &self,
        reader: &mut Reader<'_>,
        prefix_bits: u8,
        line: &mut Vec<u8>,
    ) -> Result<FieldInfo, DecodingError> {
        line.clear();

        // Index 0 means that the name follows as a string.
        let (_, name_index) = reader.integer(prefix_bits)?;
        let name = match name_index {
            0 => {
                reader.string(7, line)?;
                NameKind::from_name(line)
            }
            index => {
                let entry = self.entry(index)?;
                line.extend_from_slice(entry.line.get(..entry.info.name_len).unwrap_or_default());
                entry.info.name
            }
        };

        let name_len = line.len();
        line.extend_from_slice(b": ");
        reader.string(7, line)?;
        let value = line.get(name_len + ": ".len()..).unwrap_or_default();
        let info = FieldInfo::new(name_len, name, value);
        line.extend_from_slice(b"\r\n");
        Ok(info)
    }

    /// Adds an entry to the dynamic table. An entry that is larger than the table empties it (§4.4).
    fn insert(&mut self, entry: Entry) {
        self.size += FieldInfo::size(&entry.line);
        self.table.push_front(entry);
        self.evict();
    }

    /// Drops the oldest entries until the dynamic table is within its limit.
    fn evict(&mut self) {
        while self.size > self.max_size
            && let Some(oldest) = self.table.pop_back()
        {
            self.size -= FieldInfo::size(&oldest.line);
        }
    }
}
