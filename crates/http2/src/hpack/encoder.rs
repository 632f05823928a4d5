//! Encodes header blocks (RFC 7541 §6).
//!
//! A field is indexed when it is sent for the second time, so that unique values do not displace useful ones, and a
//! connection with one request has no table. Strings are not Huffman-coded: that would save a quarter of the remaining
//! literals, and cost both ends more time than everything else here.

use std::collections::VecDeque;
use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use portcullis_http1::{Known, KnownSet};

use super::{FIELD_OVERHEAD, MAX_TABLE_BYTES, static_table, write_integer};
use crate::Field;
use crate::config::Role;
use crate::header_block::RequestLine;

const INDEXED: u8 = 0x80;
const WITH_INDEXING: u8 = 0x40;
const SIZE_UPDATE: u8 = 0x20;
const NEVER_INDEXED: u8 = 0x10;

/// Whoever can add fields to a connection and see their length could guess these if they were indexed (§7.1).
const CREDENTIALS: KnownSet =
    KnownSet::of(&[Known::Authorization, Known::Cookie, Known::ProxyAuthorization, Known::SetCookie]);
/// These rarely repeat, or identify a client.
const UNINDEXED: KnownSet = KnownSet::of(&[
    Known::ContentLength,
    Known::Forwarded,
    Known::Location,
    Known::XForwardedClientCert,
    Known::XForwardedFor,
    Known::XRequestId,
]);

struct Entry {
    hash: u32,
    name_len: u32,
    /// The name as it was given, and the value.
    text: Box<[u8]>,
}

pub(crate) struct Encoder {
    role: Role,
    /// The dynamic table, newest first.
    table: VecDeque<Entry>,
    size: usize,
    max_size: usize,
    /// The next block must announce `max_size`.
    was_resized: bool,
    recent: RecentFields,
}

impl Encoder {
    pub(crate) fn new(role: Role) -> Encoder {
        let (table, recent) = Default::default();
        Encoder { role, table, size: 0, max_size: MAX_TABLE_BYTES, was_resized: false, recent }
    }

    /// Applies the peer's SETTINGS_HEADER_TABLE_SIZE.
    pub(crate) fn set_max_size(&mut self, bytes: usize) {
        let max_size = bytes.min(MAX_TABLE_BYTES);
        if max_size != self.max_size {
            (self.table, self.size, self.max_size, self.was_resized) = (VecDeque::new(), 0, max_size, true);
        }
    }

    /// Begins a block.
    pub(crate) fn start(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.was_resized) {
            // 0 is never more than the smallest size since the last block, which must be announced (§4.2).
            out.push(SIZE_UPDATE);
            if self.max_size > 0 {
                write_integer(out, SIZE_UPDATE, 5, self.max_size);
            }
        }
    }

    pub(crate) fn status(out: &mut Vec<u8>, status: u16) {
        const FIRST_INDEX: u8 = 8;
        let digit = |number: u16| b'0' + (number % 10) as u8;
        match [200, 204, 206, 304, 400, 404, 500].iter().position(|indexed| *indexed == status) {
            Some(at) => out.push(INDEXED | (FIRST_INDEX + at as u8)),
            None => out.extend_from_slice(&[
                FIRST_INDEX,
                3,
                digit(status / 100),
                digit(status / 10),
                digit(status),
            ]),
        }
    }

    /// The numbers are indexes of the static table.
    pub(crate) fn request_line(&mut self, out: &mut Vec<u8>, line: &RequestLine<'_>) {
        match line.method {
            b"GET" => out.push(INDEXED | 2),
            b"POST" => out.push(INDEXED | 3),
            method => literal(out, (0, 4), 2, b"", method),
        }
        self.indexable(out, (b":authority", line.authority, None));
        if line.method == b"CONNECT" && line.protocol.is_none() {
            return; // RFC 9113 §8.5
        }
        out.push(INDEXED | if line.is_secure { 7 } else { 6 });
        match line.path {
            b"/" => out.push(INDEXED | 4),
            path => literal(out, (0, 4), 4, b"", path),
        }
        if let Some(protocol) = line.protocol {
            literal(out, (0, 4), 0, b":protocol", protocol);
        }
    }

    pub(crate) fn field(&mut self, out: &mut Vec<u8>, field @ (name, value, known): Field<'_>) {
        let high = match known {
            Some(known) if CREDENTIALS.contains(known) => NEVER_INDEXED,
            Some(known) if UNINDEXED.contains(known) => 0,
            // A proxy's connection to a server carries the requests of many clients, and any field may be a secret.
            None if self.role == Role::Client => 0,
            _ => return self.indexable(out, field),
        };
        literal(out, (high, 4), static_table::name_index(name, known), name, value);
    }

    fn indexable(&mut self, out: &mut Vec<u8>, (name, value, known): Field<'_>) {
        let hash = FixedState::default().hash_one((name, value)) as u32;
        let is_same = |entry: &Entry| {
            entry.hash == hash && entry.text.split_at_checked(entry.name_len as usize) == Some((name, value))
        };
        if let Some(at) = self.table.iter().position(is_same) {
            return write_integer(out, INDEXED, 7, static_table::FIELDS.len() + 1 + at);
        }
        let (name_index, size) =
            (static_table::name_index(name, known), name.len() + value.len() + FIELD_OVERHEAD);
        if size > self.max_size / 4 * 3 || !self.recent.check_and_add(hash) {
            return literal(out, (0, 4), name_index, name, value);
        }
        literal(out, (WITH_INDEXING, 6), name_index, name, value);
        self.size += size;
        self.table.push_front(Entry {
            hash,
            name_len: name.len() as u32,
            text: [name, value].concat().into(),
        });
        while self.size > self.max_size
            && let Some(oldest) = self.table.pop_back()
        {
            self.size -= oldest.text.len() + FIELD_OVERHEAD;
        }
    }
}

/// Writes a literal field of the kind that `high` says, whose index has a prefix of `bits` bits. The name is written
/// only if `name_index` is 0.
fn literal(out: &mut Vec<u8>, (high, bits): (u8, u8), name_index: usize, name: &[u8], value: &[u8]) {
    write_integer(out, high, bits, name_index);
    if name_index == 0 {
        write_integer(out, 0, 7, name.len());
        out.extend(name.iter().map(u8::to_ascii_lowercase));
    }
    write_integer(out, 0, 7, value.len());
    out.extend_from_slice(value);
}

/// A Bloom filter of the fields that were recently sent as literals. It is emptied when it is an eighth full.
#[derive(Default)]
struct RecentFields {
    bits: [u64; 8],
    count: u32,
}

impl RecentFields {
    /// Whether the field was probably there already.
    fn check_and_add(&mut self, hash: u32) -> bool {
        if self.count >= 64 {
            *self = RecentFields::default();
        }
        let Some(word) = self.bits.get_mut(hash as usize / 64 % 8) else { return false };
        let bit = 1 << (hash % 64);
        let was_there = *word & bit != 0;
        *word |= bit;
        self.count += u32::from(!was_there);
        was_there
    }
}
