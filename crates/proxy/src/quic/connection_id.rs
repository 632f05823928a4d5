//! QUIC connection IDs that say which process and worker own the connection.
//!
//! After a client migrates, or after a hot restart, a packet arrives at a worker that does not have its connection. The
//! ID tells that worker where to forward it. The owner is encrypted, so that observers cannot link the IDs of a
//! connection, and authenticated, so that an ID that a client chose is not mistaken for one that we issued.
//!
//! An ID is a random nonce, the owner XORed with a mask derived from that nonce, and a tag over nonce and owner.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use aws_lc_rs::aead::quic::{AES_128, HeaderProtectionKey};
use aws_lc_rs::error::Unspecified;
use quinn::ConnectionId;
use quinn_proto::{ConnectionIdGenerator, InvalidCid};

/// The size of an ID's random part, in bytes.
const NONCE_BYTES: usize = 6;
/// The size of the process generation and worker index, in bytes.
const OWNER_BYTES: usize = 3;
/// The size of the authentication tag, in bytes.
const TAG_BYTES: usize = 4;
/// The size of an ID, in bytes.
const ID_BYTES: usize = NONCE_BYTES + OWNER_BYTES + TAG_BYTES;

/// The header form bit in the first byte (RFC 9000 §17.2).
const LONG_HEADER: u8 = 0x80;
/// The offset of the destination ID's length in a long header.
const ID_LENGTH_OFFSET: usize = 5;
/// The version field of a long header.
const VERSION_1: [u8; 4] = [0, 0, 0, 1];
/// The mask of the packet type in the first byte of a long header (RFC 9000 §17.2).
const TYPE_MASK: u8 = 0x30;
/// The packet type of an Initial packet.
const INITIAL: u8 = 0x00;
/// The packet type of a 0-RTT packet.
const ZERO_RTT: u8 = 0x10;
/// The longest ID of version 1, in bytes.
pub(super) const MAX_ID_BYTES: usize = 20;

/// The domain separator for computing the owner's mask.
const FOR_MASK: u8 = 0;
/// The domain separator for computing the tag.
const FOR_TAG: u8 = 1;

/// The worker and process generation that own a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    /// Identifies the process. It grows by one with each hot restart, and wraps around.
    pub(super) generation: u8,
    pub(super) worker: u16,
}

impl Owner {
    fn bytes(self) -> [u8; OWNER_BYTES] {
        let [high, low] = self.worker.to_be_bytes();
        [self.generation, high, low]
    }
}

/// The destination of a datagram's first packet. Coalesced packets have the same one (RFC 9000 §12.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Destination<'a> {
    /// This process, or an earlier or later one with the same key, issued the ID.
    Owner(Owner),
    /// A client-chosen ID of a new connection (RFC 9000 §7.2).
    ClientChosen {
        /// The ID, which has at most 20 bytes.
        id: &'a [u8],
        /// Whether this is an Initial packet rather than 0-RTT.
        is_initial: bool,
    },
    /// The packet cannot belong to any connection.
    Unknown,
}

/// The AES key that encrypts owners and authenticates the IDs that we issue.
///
/// We need a keyed pseudorandom function, and borrow the primitive of QUIC's header protection for that: it encrypts one
/// AES block and returns the first five bytes. No packet header is protected with this key.
#[derive(Clone)]
pub(crate) struct Key(Arc<HeaderProtectionKey>);

impl Key {
    pub(super) fn new(key: &[u8; 32]) -> Result<Key, Unspecified> {
        let (key, _) = key.split_at(AES_128.key_len());
        HeaderProtectionKey::new(&AES_128, key).map(|key| Key(Arc::new(key)))
    }

    /// The keyed pseudorandom function. `purpose` is a domain separator: it makes the mask and the tag of one ID
    /// independent of each other.
    fn prf(&self, purpose: u8, nonce: &[u8], owner: [u8; OWNER_BYTES]) -> [u8; 5] {
        let mut block = [0; 16];
        let input = std::iter::once(purpose).chain(nonce.iter().copied()).chain(owner);
        for (byte, input_byte) in block.iter_mut().zip(input) {
            *byte = input_byte;
        }
        // This fails only for a wrong block length.
        self.0.new_mask(&block).unwrap_or_default()
    }

    /// XORs an owner with the nonce's mask. This both encrypts and decrypts it.
    fn masked(&self, nonce: &[u8], owner: [u8; OWNER_BYTES]) -> [u8; OWNER_BYTES] {
        // The mask must depend on the nonce alone, because the receiver does not know the owner yet. Hence the zeros.
        let [first, second, third, ..] = self.prf(FOR_MASK, nonce, [0; OWNER_BYTES]);
        let [generation, high, low] = owner;
        [generation ^ first, high ^ second, low ^ third]
    }

    fn tag(&self, nonce: &[u8], owner: [u8; OWNER_BYTES]) -> [u8; TAG_BYTES] {
        let [first, second, third, fourth, _] = self.prf(FOR_TAG, nonce, owner);
        [first, second, third, fourth]
    }

    /// A new connection ID of `owner`, whose nonce is taken from `random`.
    pub(super) fn issue(&self, owner: Owner, random: u64) -> ConnectionId {
        let random = random.to_be_bytes();
        let nonce = random.get(..NONCE_BYTES).unwrap_or_default();
        let owner = owner.bytes();
        ConnectionId::new(&[nonce, &self.masked(nonce, owner), &self.tag(nonce, owner)].concat())
    }

    /// The owner of an ID, if we issued it.
    fn owner_of(&self, id: &[u8]) -> Option<Owner> {
        let (nonce, rest) = id.split_at_checked(NONCE_BYTES)?;
        let (masked_owner, tag) = rest.split_first_chunk::<OWNER_BYTES>()?;
        let owner = self.masked(nonce, *masked_owner);
        let [generation, high, low] = owner;
        let worker = u16::from_be_bytes([high, low]);
        (*tag == self.tag(nonce, owner)).then_some(Owner { generation, worker })
    }

    /// The destination of a datagram.
    pub(super) fn destination<'a>(&self, datagram: &'a [u8]) -> Destination<'a> {
        self.parse_destination(datagram).unwrap_or(Destination::Unknown)
    }

    /// Parses a long or short header (RFC 9000 §17.2, §17.3).
    fn parse_destination<'a>(&self, datagram: &'a [u8]) -> Option<Destination<'a>> {
        let first = datagram.first()?;
        if first & LONG_HEADER == 0 {
            // A short header does not say how long its ID is. It is only used with IDs that we have issued, so we assume
            // our length.
            return self.owner_of(datagram.get(1..=ID_BYTES)?).map(Destination::Owner);
        }

        let length = usize::from(*datagram.get(ID_LENGTH_OFFSET)?);
        let id = datagram.get(ID_LENGTH_OFFSET + 1..)?.get(..length)?;
        if let Some(owner) = self.owner_of(id) {
            return Some(Destination::Owner(owner));
        }

        // An ID that we did not issue is only valid in a packet that starts a connection.
        let kind = first & TYPE_MASK;
        let is_version_1 = datagram.get(1..ID_LENGTH_OFFSET)? == VERSION_1;
        if !is_version_1 || !matches!(kind, INITIAL | ZERO_RTT) || id.len() > MAX_ID_BYTES {
            return None;
        }
        Some(Destination::ClientChosen { id, is_initial: kind == INITIAL })
    }

    /// Maps an ID that a client has chosen to one of `workers` workers. All workers compute the same result, so all
    /// packets with that ID can go to one of them.
    pub(super) fn hash_to_worker(&self, id: &[u8], workers: u16) -> u16 {
        let mut hash = 0_u16;

        // `prf` takes at most `NONCE_BYTES`, so the ID is hashed in parts. The owner argument is only a fixed filler.
        for part in id.chunks(NONCE_BYTES) {
            let [high, low, ..] = self.prf(FOR_TAG, part, [u8::MAX; OWNER_BYTES]);
            hash ^= u16::from_be_bytes([high, low]);
        }
        hash.checked_rem(workers).unwrap_or_default()
    }
}

/// Issues the IDs of a worker.
pub(super) struct Generator {
    key: Key,
    owner: Owner,
    /// Hashes `count` with a random key, which gives each ID its nonce.
    random: RandomState,
    count: u64,
}

impl Generator {
    pub(super) fn new(key: Key, owner: Owner) -> Generator {
        Generator { key, owner, random: RandomState::new(), count: 0 }
    }
}

impl ConnectionIdGenerator for Generator {
    fn generate_cid(&mut self) -> ConnectionId {
        self.count += 1;
        self.key.issue(self.owner, self.random.hash_one(self.count))
    }

    fn validate(&self, id: &ConnectionId) -> Result<(), InvalidCid> {
        self.key.owner_of(id).map(drop).ok_or(InvalidCid)
    }

    fn cid_len(&self) -> usize {
        ID_BYTES
    }

    fn cid_lifetime(&self) -> Option<std::time::Duration> {
        None
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key(byte: u8) -> Key {
        Key::new(&[byte; 32]).unwrap()
    }

    fn long_header_packet(first: u8, id: &[u8], rest: &[u8]) -> Vec<u8> {
        let length = u8::try_from(id.len()).unwrap();
        [&[first | LONG_HEADER], &VERSION_1[..], &[length], id, rest].concat()
    }

    proptest! {
        /// The owner is recovered from both header forms, and only with the issuing key.
        #[test]
        fn an_id_reveals_its_owner_only_with_the_key(
            generation: u8, worker: u16, random: u64, flags: u8, rest: Vec<u8>,
        ) {
            let owner = Owner { generation, worker };
            let id = key(1).issue(owner, random);
            let short = [&[flags & !LONG_HEADER], &id[..], &rest].concat();
            for datagram in [short, long_header_packet(flags, &id, &rest)] {
                prop_assert_eq!(key(1).destination(&datagram), Destination::Owner(owner));
                prop_assert!(!matches!(key(2).destination(&datagram), Destination::Owner(_)));
            }
        }

        /// Changing any byte invalidates an ID.
        #[test]
        fn a_forged_id_has_no_owner(generation: u8, worker: u16, random: u64, at in 0..ID_BYTES, flip in 1_u8..) {
            let mut id = key(1).issue(Owner { generation, worker }, random).to_vec();
            id[at] ^= flip;
            prop_assert_eq!(key(1).owner_of(&id), None);
        }

        /// Arbitrary input is parsed without a panic and has no owner.
        #[test]
        fn any_datagram_is_read(datagram: Vec<u8>) {
            prop_assert!(!matches!(key(1).destination(&datagram), Destination::Owner(_)));
        }

        /// All initial datagrams of a connection go to the same worker.
        #[test]
        fn a_client_chosen_id_always_hashes_to_the_same_worker(id in prop::collection::vec(any::<u8>(), 0..=MAX_ID_BYTES), workers in 1_u16..9) {
            let hash_to_worker = key(1).hash_to_worker(&id, workers);
            prop_assert!(hash_to_worker < workers);
            prop_assert_eq!(key(1).hash_to_worker(&id, workers), hash_to_worker);
        }
    }

    #[test]
    fn a_connection_begins_with_an_initial_of_version_1() {
        let id = [9; 8];
        let chosen = |is_initial| Destination::ClientChosen { id: &id, is_initial };
        assert_eq!(key(1).destination(&long_header_packet(INITIAL, &id, b"")), chosen(true));
        assert_eq!(key(1).destination(&long_header_packet(ZERO_RTT, &id, b"")), chosen(false));
        assert_eq!(
            key(1).destination(&long_header_packet(0x20, &id, b"")),
            Destination::Unknown,
            "a handshake packet"
        );
        assert_eq!(key(1).destination(&long_header_packet(INITIAL, &[9; 21], b"")), Destination::Unknown);
        let other_version = [&[LONG_HEADER, 0, 0, 0, 2, 8], &id[..]].concat();
        assert_eq!(key(1).destination(&other_version), Destination::Unknown);
    }

    /// RFC 9000 §5.1: the IDs of one connection must not be linkable.
    #[test]
    fn ids_of_a_worker_are_unlinkable() {
        let mut generator = Generator::new(key(1), Owner { generation: 1, worker: 3 });
        let ids: Vec<_> = (0..64).map(|_| generator.generate_cid()).collect();
        for byte in 0..ID_BYTES {
            let seen: std::collections::BTreeSet<u8> = ids.iter().map(|id| id[byte]).collect();
            assert!(seen.len() > 32, "byte {byte} takes {} values", seen.len());
        }
    }
}
