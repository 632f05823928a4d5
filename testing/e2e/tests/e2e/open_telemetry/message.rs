//! Reads protobuf messages by field number. The same assertions run on Envoy's messages, which validates them.

use std::collections::BTreeMap;

use portcullis_e2e::CollectedRequest;

/// A message, or any other value as its bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Message(Vec<u8>);

impl Message {
    /// The message of a gRPC call; empty while it is incomplete.
    pub(crate) fn of(call: &CollectedRequest) -> Message {
        // A gRPC message follows a compression flag and a four-byte length.
        let whole = call.body.split_first_chunk::<5>();
        let whole =
            whole.filter(|([_, length @ ..], rest)| u32::from_be_bytes(*length) as usize == rest.len());
        Message(whole.map_or_default(|(_, message)| message.to_vec()))
    }

    /// All values at the end of a path of fields.
    pub(crate) fn all(&self, path: &[u64]) -> Vec<Message> {
        let Some((expected, subpath)) = path.split_first() else { return vec![self.clone()] };
        let (mut rest, mut found) = (&self.0[..], Vec::new());
        while !rest.is_empty() {
            let key = varint(&mut rest);
            // The wire type: varint, 64 bits, 32 bits, or else length-delimited.
            let value = match key & 7 {
                0 => varint(&mut rest).to_le_bytes().to_vec(),
                1 => rest.split_off(..8).unwrap().to_vec(),
                5 => rest.split_off(..4).unwrap().to_vec(),
                _ => {
                    let length = varint(&mut rest) as usize;
                    rest.split_off(..length).unwrap().to_vec()
                }
            };
            if key >> 3 == *expected {
                found.extend(Message(value).all(subpath));
            }
        }
        found
    }

    fn bytes(&self, path: &[u64]) -> Vec<u8> {
        self.all(path).pop().unwrap_or_default().0
    }

    pub(crate) fn text(&self, path: &[u64]) -> String {
        String::from_utf8(self.bytes(path)).unwrap()
    }

    pub(crate) fn hex(&self, path: &[u64]) -> String {
        self.bytes(path).iter().map(|byte| format!("{byte:02x}")).collect()
    }

    pub(crate) fn number(&self, path: &[u64]) -> u64 {
        self.bytes(path).try_into().map_or(0, u64::from_le_bytes)
    }

    /// The string values of a `KeyValue` list.
    pub(crate) fn attributes(&self, path: &[u64]) -> BTreeMap<String, String> {
        self.all(path).iter().map(|pair| (pair.text(&[1]), pair.text(&[2, 1]))).collect()
    }
}

fn varint(rest: &mut &[u8]) -> u64 {
    let last = rest.iter().position(|byte| byte & 0x80 == 0).unwrap();
    let bytes = rest.split_off(..=last).unwrap();
    bytes.iter().rev().fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f))
}
