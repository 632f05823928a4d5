//! Writes small MaxMind databases.
//!
//! Source: "MaxMind DB File Format Specification", version 2.0.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

const METADATA_MARKER: &[u8] = b"\xab\xcd\xefMaxMind.com";
/// The zero bytes between the search tree and the data section.
const SEPARATOR: [u8; 16] = [0; 16];

// The data types.
const STRING: u8 = 2;
const UINT16: u8 = 5;
const UINT32: u8 = 6;
const MAP: u8 = 7;
const UINT64: u8 = 9;
const ARRAY: u8 = 11;
const BOOLEAN: u8 = 14;

/// Where one bit of an address leads.
#[derive(Clone, Copy)]
enum Branch {
    Empty,
    Node(usize),
    /// A record, by its offset in the data section.
    Record(usize),
}

/// An IPv4 database with a record for each of these addresses. Strings, lists and maps may have at most 28 items.
#[must_use]
pub fn database(records: &[(&str, Value)]) -> Vec<u8> {
    let (mut nodes, mut data) = (vec![[Branch::Empty; 2]], Vec::new());
    for (address, record) in records {
        insert(&mut nodes, address.parse().unwrap(), data.len());
        data.extend(encode("", record));
    }
    let tree = nodes.iter().flatten().flat_map(|branch| {
        let pointer = match branch {
            Branch::Empty => nodes.len(),
            Branch::Node(index) => *index,
            Branch::Record(offset) => nodes.len() + SEPARATOR.len() + offset,
        };
        u32::try_from(pointer).unwrap().to_be_bytes()
    });
    let metadata = json!({
        "node_count": nodes.len(), "record_size": 32, "ip_version": 4, "database_type": "Test", "languages": ["en"],
        "binary_format_major_version": 2, "binary_format_minor_version": 0, "build_epoch": 1, "description": {"en": "Test"},
    });
    [&tree.collect::<Vec<u8>>(), &SEPARATOR[..], &data, METADATA_MARKER, &encode("", &metadata)].concat()
}

fn insert(nodes: &mut Vec<[Branch; 2]>, address: Ipv4Addr, offset: usize) {
    let bit = |position: u32| usize::from(address.to_bits() >> position & 1 == 1);
    let mut node = 0;
    for position in (1..32).rev() {
        if let Branch::Node(next) = nodes[node][bit(position)] {
            node = next;
        } else {
            let next = nodes.len();
            nodes[node][bit(position)] = Branch::Node(next);
            nodes.push([Branch::Empty; 2]);
            node = next;
        }
    }
    nodes[node][bit(0)] = Branch::Record(offset);
}

/// Encodes the value of a key. The key decides the type of a number, which readers check.
fn encode(key: &str, value: &Value) -> Vec<u8> {
    let (kind, size, payload) = match value {
        Value::Null => panic!("the format has no null"),
        Value::Bool(flag) => (BOOLEAN, usize::from(*flag), Vec::new()),
        Value::String(text) => (STRING, text.len(), text.as_bytes().to_vec()),
        Value::Number(number) => {
            let (kind, size) = match key {
                "node_count" | "autonomous_system_number" => (UINT32, 4),
                "build_epoch" => (UINT64, 8),
                _ => (UINT16, 2),
            };
            (kind, size, number.as_u64().unwrap().to_be_bytes()[8 - size..].to_vec())
        }
        Value::Array(items) => {
            (ARRAY, items.len(), items.iter().flat_map(|item| encode(key, item)).collect())
        }
        Value::Object(fields) => {
            let entries =
                fields.iter().flat_map(|(key, value)| [encode("", &json!(key)), encode(key, value)]);
            (MAP, fields.len(), entries.flatten().collect())
        }
    };
    let size = u8::try_from(size).ok().filter(|size| *size < 29).unwrap();
    let control = if kind <= MAP { vec![kind << 5 | size] } else { vec![size, kind - MAP] };
    [control, payload].concat()
}
