//! A strict, sans-I/O HTTP/1 codec for both sides of a proxy, and the message heads that all HTTP versions share.
//!
//! A *head* is a message's start line and header fields. Input may be split anywhere, and each byte is scanned once. Each
//! head has one reusable text buffer, so a connection in steady state allocates nothing.
//!
//! If a proxy and a peer disagree about where a message ends, requests can be smuggled. So ambiguous framing is always an
//! error. A few faults in responses, such as a bare LF in place of CRLF, leave only one possible interpretation. Those are
//! accepted, which we call *repairing*, but the connection is not reused.
//!
//! Read in this order:
//! - [`RequestHead`], [`ResponseHead`] and their [`Fields`]; [`Known`] lists the common field names, whose presence can
//!   be tested without a search
//! - [`RequestParser`] and [`ResponseParser`]; heads of HTTP/2 and 3 pass the same validation through
//!   [`RequestHead::start_multiplexed`] and [`RequestHead::finish_multiplexed`]
//! - [`Framing`], [`BodyDecoder`], [`ChunkDecoder`] and [`ChunkHead`]: where a body ends, reading and writing it
//! - [`ConnectionOptions`]: persistence, upgrades, hop-by-hop fields
//! - [`write_request`] and [`write_response`]
//! - [`HeadError`] and [`BodyError`]: the error, its response status, and its name in metrics
#![forbid(unsafe_code)]

mod authority;
mod body;
mod chunked;
mod connection;
mod error;
mod fields;
mod framing;
mod head;
mod known;
mod limits;
mod lines;
mod method;
mod request;
mod response;
mod status;
mod syntax;
mod target;
mod trailers;
mod validate;
mod write;

pub use authority::Authority;
pub use body::BodyDecoder;
pub use chunked::decode::{ChunkDecoder, Piece};
pub use chunked::encode::{CHUNK_END, ChunkHead, LAST_CHUNK, write_chunk, write_last_chunk};
pub use connection::ConnectionOptions;
pub use error::{BodyError, HeadError};
pub use fields::{Fields, NameClass};
pub use framing::Framing;
pub use head::{RequestHead, ResponseHead, Version};
pub use known::{Known, KnownSet};
pub use limits::{ChunkLimits, HeadLimits};
pub use method::Method;
pub use request::RequestParser;
pub use response::{Exchange, ResponseParser};
pub use status::reason_phrase;
pub use target::{Scheme, TargetForm, percent_encode};
pub use trailers::is_forbidden_trailer;
pub use validate::{PseudoFields, check_multiplexed_field, check_multiplexed_value};
pub use write::{ConnectionField, write_continue, write_request, write_response};
