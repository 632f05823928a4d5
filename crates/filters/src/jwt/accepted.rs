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
/// The number of members that such a node has room for.
const OBJECT_NODE_MEMBERS: usize = 11;
/// The fewest members that such a node has once nodes have been split.
const SPLIT_NODE_MEMBERS: usize = 5;

/// A token with a valid signature, issuer and audience.
pub(super) struct AcceptedToken {
    pub(super) validity: Validity,
    /// The value for each of the provider's claim headers, or `None` if the token lacks that claim. It is an error if the
    /// claims cannot be put into headers. That error is cached with the token, and fails each request that sends it.
    pub(super) headers: Result<Box<[Option<HeaderValue>]>, TokenError>,
    /// The token's claims, for dynamic metadata.
    pub(super) claims: Rc<MetadataEntry>,
    /// The memory of those claims, in bytes. It can be a hundred times as large as their text.
    pub(super) claims_bytes: usize,
}

impl AcceptedToken {
    pub(super) fn new(provider: &str, claim_headers: &[ClaimHeader], claims: Claims) -> AcceptedToken {
        let validity = claims.validity();
        let headers = header_values(&claims, claim_headers);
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

    /// An estimate of the memory that the token takes, in bytes.
    pub(super) fn estimated_bytes(&self) -> usize {
        let header_bytes = |value: &Option<HeaderValue>| {
            size_of_val(value)
                + value.as_ref().map_or(0, |value| value.as_bytes().len() + ALLOCATION_OVERHEAD)
        };
        let headers: usize = self.headers.as_deref().unwrap_or_default().iter().map(header_bytes).sum();

        // Three allocations: the `AcceptedToken`, its list of headers, and the `MetadataEntry`.
        let fixed = size_of::<AcceptedToken>() + size_of::<MetadataEntry>() + 3 * ALLOCATION_OVERHEAD;
        fixed + headers + self.claims.key.len() + self.claims_bytes
    }
}

/// The values of the claims that are copied to headers. Fails if one is not a valid header value, or all together are
/// too large.
fn header_values(
    claims: &Claims,
    claim_headers: &[ClaimHeader],
) -> Result<Box<[Option<HeaderValue>]>, TokenError> {
    let mut values = Vec::with_capacity(claim_headers.len());
    let mut total_bytes = 0;
    for claim_header in claim_headers {
        let value = claims.header_value(claim_header.keys())?;
        total_bytes += value.as_ref().map_or(0, |value| value.as_bytes().len());
        if total_bytes > MAX_CLAIM_HEADER_BYTES {
            return Err(TokenError::InvalidClaimHeader);
        }
        values.push(value);
    }
    Ok(values.into())
}

/// An estimate of the heap memory of a JSON value, in bytes. The parser limits the depth of the recursion.
fn heap_bytes(value: &Value) -> usize {
    let string_bytes = |text: &String| text.capacity() + ALLOCATION_OVERHEAD;
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(string) => string_bytes(string),
        Value::Array(items) => {
            items.capacity() * size_of::<Value>() + items.iter().map(heap_bytes).sum::<usize>()
        }
        Value::Object(members) => {
            let contents: usize =
                members.iter().map(|(name, value)| string_bytes(name) + heap_bytes(value)).sum();
            let is_split = members.len() > OBJECT_NODE_MEMBERS;
            let per_node = if is_split { SPLIT_NODE_MEMBERS } else { OBJECT_NODE_MEMBERS };
            members.len().div_ceil(per_node) * OBJECT_NODE_BYTES + contents
        }
    }
}
