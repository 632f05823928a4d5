//! A sans-I/O HTTP/2 codec (RFC 9113) for both sides of a proxy, on one thread.
//!
//! A [`Connection`] is given the bytes that arrive, and holds those that are to be sent. Each [`Stream`] is polled by
//! its own task. There are no locks, header blocks are decoded into the heads of `portcullis-http1`, and a connection
//! without streams holds only its HPACK tables. There is no server push. Priorities are those of RFC 9218.
//!
//! Memory is bounded whatever the peer does: bodies by flow control, header blocks by [`Config`], and output by
//! [`Connection::wants_input`] and [`Connection::is_backlogged`].
//!
//! Read in this order:
//! - [`Config`], [`Connection`] and [`Stream`]: the API
//! - `frame` and `state::receive`: from bytes to frames, and what each frame does
//! - [`hpack`] and [`HeaderBlock`]: header compression, and what makes a message malformed
//! - `state::send`, `output`, `window` and `priority`: flow control and fairness between streams
#![forbid(unsafe_code)]

mod config;
mod connection;
mod error;
mod flood;
mod frame;
mod header_block;
pub mod hpack;
mod output;
mod pool;
mod priority;
mod state;
mod stream;
mod window;

pub use config::{Config, Role};
pub use connection::{Connection, IncomingRequest};
pub use error::{ConnectionError, ErrorCode, ExceededLimit, StreamError};
pub use flood::{FloodCounter, ResetLimit};
pub use frame::PREFACE;
pub use header_block::{HeaderBlock, RequestLine};
pub use pool::trim_pools;
#[doc(hidden)]
pub use priority::{PRIORITY_HEADER, Precedence, ResponsePriority};
pub use stream::{Body, Stream};

/// A field to send: its name in any case, its value, and the `Known` variant of the name, if it has one. The name and
/// the value must be valid (RFC 9110 §5.5), and the field must not be connection-specific (RFC 9113 §8.2.2).
pub type Field<'a> = (&'a [u8], &'a [u8], Option<portcullis_http1::Known>);
