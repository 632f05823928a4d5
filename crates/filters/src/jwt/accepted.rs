//! What requests need of a token that a provider has accepted.

use std::rc::Rc;

use portcullis_model::{ClaimHeader, HeaderValue, JWT_METADATA_NAMESPACE};
use serde_json::Value;

use super::error::TokenError;
use super::token::{Claims, Validity};
use crate::limits::MAX_CLAIM_HEADER_BYTES;
use crate::metadata::MetadataEntry;

/// What a small allocation takes beyond its contents, on average, in bytes.
const ALLOCATION_OVERHEAD: usize = 16;
/// The size of a node of a JSON object, which is a B-tree, in bytes.
const OBJECT_NODE_BYTES: usize = 640;
/// The members that such a node has room for.
const OBJECT_NODE_MEMBERS: usize = 11;
/// The fewest that it has once nodes have been split.
const SPLIT_NODE_MEMBERS: usize = 5;

/// A token with a valid signature, issuer and audience.
pub(super) struct AcceptedToken {
    pub(super) validity: Validity,
    /// The value for each of the provider's claim headers.
    pub(super) headers: Result<Box<[Option<HeaderValue>]>, TokenError>,
    /// Its claims, for dynamic metadata.
    pub(super) claims: Rc<MetadataEntry>,
    /// The memory of those claims, in bytes. It can be a hundred times as large as their text.
    pub(super) claims_bytes: usize,
}

impl AcceptedToken {
    pub(super) fn new(provider: &str, claim_headers: &[ClaimHeader], claims: Claims) -> AcceptedToken {
        let mut bytes = 0;
        let header = |copied: &ClaimHeader| {
            let value = claims.header_value(copied.keys())?;
            bytes += value.as_ref().map_or(0, |value| value.as_bytes().len());
            (bytes <= MAX_CLAIM_HEADER_BYTES).then_some(value).ok_or(TokenError::InvalidClaimHeader)
        };
        let validity = claims.validity();
        let headers = claim_headers.iter().map(header).collect();
        let value = claims.into_metadata();
        AcceptedToken {
            validity,
            headers,
            claims_bytes: heap_bytes(&value),
            claims: Rc::new(MetadataEntry { namespace: JWT_METADATA_NAMESPACE, key: provider.into(), value }),
        }
    }

    pub(super) fn issuer(&self) -> Option<&str> {
        self.claims.value.get("iss")?.as_str()
    }

    /// The memory that it takes.
    pub(super) fn estimated_bytes(&self) -> usize {
        let header = |value: &Option<HeaderValue>| {
            size_of_val(value)
                + value.as_ref().map_or(0, |value| value.as_bytes().len() + ALLOCATION_OVERHEAD)
        };
        let headers: usize = self.headers.iter().flatten().map(header).sum();
        let fixed = size_of::<AcceptedToken>() + size_of::<MetadataEntry>() + 3 * ALLOCATION_OVERHEAD;
        fixed + headers + self.claims.key.len() + self.claims_bytes
    }
}

/// The parser limits the depth.
fn heap_bytes(value: &Value) -> usize {
    let text = |text: &String| text.capacity() + ALLOCATION_OVERHEAD;
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(string) => text(string),
        Value::Array(items) => {
            items.capacity() * size_of::<Value>() + items.iter().map(heap_bytes).sum::<usize>()
        }
        Value::Object(members) => {
            let contents: usize = members.iter().map(|(name, value)| text(name) + heap_bytes(value)).sum();
            let is_split = members.len() > OBJECT_NODE_MEMBERS;
            let per_node = if is_split { SPLIT_NODE_MEMBERS } else { OBJECT_NODE_MEMBERS };
            members.len().div_ceil(per_node) * OBJECT_NODE_BYTES + contents
        }
    }
}
