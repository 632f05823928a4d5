//! The newer part of a client's dynamic table (RFC 7541 §2.3.2).
//!
//! An encoded target is longer than the one that the client indexed, so `h2` would evict entries that the client
//! still refers to. From the first such target on, all new entries are therefore kept here and sent to `h2` as
//! literals. The table of `h2` no longer changes, and indexes into it are shifted.
//!
//! Indexes count from the newest entry, so they stay right as long as no entry is evicted earlier than the client
//! evicts it. A lower bound of each entry's size ensures that, without decoding names and values.

use std::collections::VecDeque;

use crate::connection::hpack::{self, CodedString, DecodingError};

/// The largest size of a dynamic table, in bytes. The proxy does not change `SETTINGS_HEADER_TABLE_SIZE`.
pub(super) const MAX_TABLE_SIZE: usize = 4096;
/// What an entry counts in addition to its name and value, in bytes (RFC 7541 §4.1).
const ENTRY_OVERHEAD: usize = 32;
/// The index of the newest dynamic entry.
const FIRST_DYNAMIC: usize = 62;

/// The entries that `h2` has not been told to index, newest first.
#[derive(Default)]
pub(super) struct DynamicTable {
    entries: VecDeque<Entry>,
    min_size: usize,
    /// An entry was evicted, and so were all the older ones that `h2` has.
    has_evicted: bool,
}

impl DynamicTable {
    pub(super) fn insert(&mut self, entry: Entry) {
        self.min_size += entry.min_size;
        self.entries.push_front(entry);
        while self.min_size > MAX_TABLE_SIZE {
            let Some(oldest) = self.entries.pop_back() else { break };
            self.min_size -= oldest.min_size;
            self.has_evicted = true;
        }
    }
}

/// Where the entry with a client's index is.
pub(super) enum Location<'t> {
    Here(&'t Entry),
    /// At this index of `h2`, which checks it.
    InDecoder(usize),
}

pub(super) fn locate(table: Option<&DynamicTable>, index: u64) -> Result<Location<'_>, DecodingError> {
    let index = usize::try_from(index).map_err(|_| DecodingError)?;
    let Some((table, age)) = table.zip(index.checked_sub(FIRST_DYNAMIC)) else {
        return Ok(Location::InDecoder(index));
    };
    match table.entries.get(age) {
        Some(entry) => Ok(Location::Here(entry)),
        None if table.has_evicted => Err(DecodingError),
        None => Ok(Location::InDecoder(index - table.entries.len())),
    }
}

/// A field, encoded as a literal without indexing (RFC 7541 §6.2.2).
pub(super) struct Entry {
    pub(super) name: EntryName,
    value: Vec<u8>,
    min_size: usize,
}

impl Entry {
    /// An entry whose value is `indexed` for the client, and `forwarded` for `h2`.
    pub(super) fn new(name: EntryName, indexed: CodedString<'_>, forwarded: CodedString<'_>) -> Entry {
        let min_size = ENTRY_OVERHEAD + name.min_length + min_length(indexed);
        Entry { name, value: with_length(forwarded), min_size }
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.name.encoded);
        out.extend_from_slice(&self.value);
    }
}

/// The name part of an [`Entry`]: its encoded bytes up to the value.
#[derive(Clone)]
pub(super) struct EntryName {
    encoded: Vec<u8>,
    min_length: usize,
    pub(super) is_path: bool,
}

impl EntryName {
    pub(super) fn indexed(index: usize, is_path: bool) -> EntryName {
        let mut encoded = Vec::new();
        hpack::write(&mut encoded, 0, 4, index);
        EntryName { encoded, min_length: 0, is_path }
    }

    pub(super) fn literal(name: CodedString<'_>, is_path: bool) -> EntryName {
        EntryName { encoded: [vec![0], with_length(name)].concat(), min_length: min_length(name), is_path }
    }
}

/// A lower bound of the decoded length: no Huffman code is longer than 4 bytes.
fn min_length(text: CodedString<'_>) -> usize {
    if text.is_huffman { text.bytes.len() / 4 } else { text.bytes.len() }
}

fn with_length(text: CodedString<'_>) -> Vec<u8> {
    let mut encoded = Vec::new();
    hpack::write(&mut encoded, if text.is_huffman { 0x80 } else { 0 }, 7, text.bytes.len());
    encoded.extend_from_slice(text.bytes);
    encoded
}
