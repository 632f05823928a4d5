//! Encodes header blocks (RFC 7541 §6).
//!
//! A field is added to the dynamic table only when it is sent for the second time. Unique values therefore do not
//! displace useful ones, and a connection with one request needs no table.
//!
//! Strings are not Huffman-coded. That would make the literals a quarter shorter, but would cost both ends more time
//! than all the rest of the header compression.

use std::collections::VecDeque;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use portcullis_http1::{Known, KnownSet};

use super::{FIELD_OVERHEAD, MAX_TABLE_BYTES, static_table, write_integer};
use crate::Field;
use crate::config::Role;
use crate::header_block::RequestLine;

/// The first bit of an indexed field (§6.1).
const INDEXED: u8 = 0x80;
/// The first bits of a dynamic table size update (§6.3).
const SIZE_UPDATE: u8 = 0x20;

// Indexes of the static table.
const METHOD_GET: u8 = 2;
const METHOD_POST: u8 = 3;
const PATH_ROOT: u8 = 4;
const SCHEME_HTTP: u8 = 6;
const SCHEME_HTTPS: u8 = 7;
const STATUS_200: u8 = 8;

/// The statuses in the static table, in order from `STATUS_200`.
const INDEXED_STATUSES: [u16; 7] = [200, 204, 206, 304, 400, 404, 500];

/// How a literal field begins (§6.2).
#[derive(Clone, Copy)]
struct LiteralKind {
    /// The high bits of the first byte.
    pattern: u8,
    /// The number of low bits in that byte, which begin the index of the name.
    prefix_bits: u8,
}

impl LiteralKind {
    /// The field is added to the dynamic table.
    const WITH_INDEXING: LiteralKind = LiteralKind { pattern: 0x40, prefix_bits: 6 };
    /// The field is not added to the dynamic table.
    const WITHOUT_INDEXING: LiteralKind = LiteralKind { pattern: 0x00, prefix_bits: 4 };
    /// The field is not added to the dynamic table, and no later hop may index it either.
    const NEVER_INDEXED: LiteralKind = LiteralKind { pattern: 0x10, prefix_bits: 4 };
}

/// Fields that are never indexed, because they hold secrets. An attacker who can add fields to a connection, and see
/// their encoded length, could otherwise test guesses: a guess that matches a table entry is encoded shorter (§7.1).
const CREDENTIALS: KnownSet =
    KnownSet::of(&[Known::Authorization, Known::Cookie, Known::ProxyAuthorization, Known::SetCookie]);
/// Fields that are not indexed, because they rarely repeat or they identify a client.
const UNINDEXED: KnownSet = KnownSet::of(&[
    Known::ContentLength,
    Known::Forwarded,
    Known::Location,
    Known::XForwardedClientCert,
    Known::XForwardedFor,
    Known::XRequestId,
]);

/// A field in the dynamic table.
struct Entry {
    /// The hash of the name and value, which rules out most entries without comparing their text.
    hash: u32,
    name_len: u32,
    /// The name as it was given, and the value.
    text: Box<[u8]>,
}

pub(crate) struct Encoder {
    role: Role,
    /// The dynamic table, newest first.
    table: VecDeque<Entry>,
    /// The size of the dynamic table, in bytes (§4.1).
    size: usize,
    max_size: usize,
    /// The next block must announce `max_size`.
    was_resized: bool,
    recent: RecentFields,
}

impl Encoder {
    pub(crate) fn new(role: Role) -> Encoder {
        Encoder {
            role,
            table: VecDeque::new(),
            size: 0,
            max_size: MAX_TABLE_BYTES,
            was_resized: false,
            recent: RecentFields::default(),
        }
    }

    /// Applies the peer's SETTINGS_HEADER_TABLE_SIZE. Any change of size empties the table.
    pub(crate) fn set_max_size(&mut self, bytes: usize) {
        let max_size = bytes.min(MAX_TABLE_BYTES);
        if max_size != self.max_size {
            self.table = VecDeque::new();
            self.size = 0;
            self.max_size = max_size;
            self.was_resized = true;
        }
    }

    /// Begins a block, with the size updates that the peer is owed.
    pub(crate) fn start(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.was_resized) {
            // The size may have changed several times since the last block, and the smallest of those sizes must be announced
            // before the final one (§4.2). This first update announces size 0, which is never too large. It also empties the
            // peer's table, just as `set_max_size` emptied ours.
            out.push(SIZE_UPDATE);
            if self.max_size > 0 {
                write_integer(out, SIZE_UPDATE, 5, self.max_size);
            }
        }
    }

    /// Writes a response's `:status`.
    pub(crate) fn status(out: &mut Vec<u8>, status: u16) {
        if let Some(position) = INDEXED_STATUSES.iter().position(|indexed| *indexed == status) {
            out.push(INDEXED | (STATUS_200 + position as u8));
            return;
        }

        // A literal without indexing: the index of the name, the length of the value, and its three digits. Only the name
        // `:status` is taken from the entry `STATUS_200`.
        let digit = |number: u16| b'0' + (number % 10) as u8;
        out.extend_from_slice(&[STATUS_200, 3, digit(status / 100), digit(status / 10), digit(status)]);
    }

    /// Writes a request's pseudo-headers.
    pub(crate) fn request_line(&mut self, out: &mut Vec<u8>, line: &RequestLine<'_>) {
        // Other methods and paths are written as literals. Such a literal refers to the entry `METHOD_GET` or `PATH_ROOT`
        // only for its name, so the name that is passed to `write_literal` is unused and empty.
        let literal = LiteralKind::WITHOUT_INDEXING;

        match line.method {
            b"GET" => out.push(INDEXED | METHOD_GET),
            b"POST" => out.push(INDEXED | METHOD_POST),
            method => write_literal(out, literal, usize::from(METHOD_GET), b"", method),
        }
        self.write_indexable(out, (b":authority", line.authority, None));

        // A plain CONNECT has neither scheme nor path (RFC 9113 §8.5).
        if line.method == b"CONNECT" && line.protocol.is_none() {
            return;
        }

        let scheme = if line.is_secure { SCHEME_HTTPS } else { SCHEME_HTTP };
        out.push(INDEXED | scheme);
        match line.path {
            b"/" => out.push(INDEXED | PATH_ROOT),
            path => write_literal(out, literal, usize::from(PATH_ROOT), b"", path),
        }
        if let Some(protocol) = line.protocol {
            // The static table lacks this name. Index 0 says that the name follows as a string.
            write_literal(out, literal, 0, b":protocol", protocol);
        }
    }

    /// Writes a regular field, using the dynamic table only where that is safe and useful.
    pub(crate) fn field(&mut self, out: &mut Vec<u8>, field: Field<'_>) {
        let (name, value, known) = field;
        let kind = match known {
            Some(known) if CREDENTIALS.contains(known) => LiteralKind::NEVER_INDEXED,
            Some(known) if UNINDEXED.contains(known) => LiteralKind::WITHOUT_INDEXING,
            // The name has no variant in `Known`, so we cannot rule out that the field holds a secret. A proxy's connection to
            // a server carries the requests of many clients, and one of them could guess another's secret as described at
            // `CREDENTIALS`.
            None if self.role == Role::Client => LiteralKind::WITHOUT_INDEXING,
            _ => return self.write_indexable(out, field),
        };
        write_literal(out, kind, static_table::name_index(name, known), name, value);
    }

    /// Writes a field as an index if the dynamic table has it, and otherwise as a literal. The literal is added to the
    /// table if the same field was sent recently.
    fn write_indexable(&mut self, out: &mut Vec<u8>, (name, value, known): Field<'_>) {
        let hash = FixedState::default().hash_one((name, value)) as u32;
        let is_same = |entry: &Entry| {
            entry.hash == hash && entry.text.split_at_checked(entry.name_len as usize) == Some((name, value))
        };
        if let Some(position) = self.table.iter().position(is_same) {
            // Indexes start at 1, and the dynamic table follows the static one (§2.3.3).
            write_integer(out, INDEXED, 7, static_table::FIELDS.len() + 1 + position);
            return;
        }

        let name_index = static_table::name_index(name, known);
        let size = name.len() + value.len() + FIELD_OVERHEAD;
        let would_evict_most_entries = size > self.max_size / 4 * 3;
        if would_evict_most_entries || !self.recent.check_and_add(hash) {
            write_literal(out, LiteralKind::WITHOUT_INDEXING, name_index, name, value);
            return;
        }

        write_literal(out, LiteralKind::WITH_INDEXING, name_index, name, value);
        self.size += size;
        self.table.push_front(Entry {
            hash,
            name_len: name.len() as u32,
            text: [name, value].concat().into(),
        });

        // Evict the oldest entries, as the peer's decoder does (§4.4).
        while self.size > self.max_size
            && let Some(oldest) = self.table.pop_back()
        {
            self.size -= oldest.text.len() + FIELD_OVERHEAD;
        }
    }
}

/// Writes a literal field. `name` is written only if `name_index` is 0.
fn write_literal(out: &mut Vec<u8>, kind: LiteralKind, name_index: usize, name: &[u8], value: &[u8]) {
    write_integer(out, kind.pattern, kind.prefix_bits, name_index);

    // Each string is preceded by its length. The top bit of the length stays 0, which means "not Huffman-coded" (§5.2).
    if name_index == 0 {
        write_integer(out, 0, 7, name.len());
        out.extend(name.iter().map(u8::to_ascii_lowercase));
    }
    write_integer(out, 0, 7, value.len());
    out.extend_from_slice(value);
}

/// A Bloom filter of the fields that were recently sent as literals, to detect a field that is sent for the second time.
/// It is emptied once 64 of its 512 bits are set, which keeps false positives rare.
#[derive(Default)]
struct RecentFields {
    bits: [u64; 8],
    /// The number of bits that are set.
    count: u32,
}

impl RecentFields {
    /// Records the field with this hash, and returns whether it was probably recorded already.
    fn check_and_add(&mut self, hash: u32) -> bool {
        if self.count >= 64 {
            *self = RecentFields::default();
        }

        // The hash selects one of the 512 bits.
        let Some(word) = self.bits.get_mut(hash as usize / 64 % 8) else { return false };
        let bit = 1 << (hash % 64);
        let was_there = *word & bit != 0;
        *word |= bit;
        self.count += u32::from(!was_there);
        was_there
    }
}
