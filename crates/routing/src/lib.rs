//! Routing: from the model's hosts and rules to tables that find a request's rule.
//!
//! Pure: no I/O, no clock, no async. A table is immutable and shared. [`PortTable::update`] builds the next version
//! at a cost proportional to what changed, with the same result as [`PortTable::build`] (checked by
//! `tests/it/incremental.rs`). A typical lookup neither allocates nor clones, and agrees with a naive reference
//! implementation (checked by `tests/it/lookup_agrees.rs`).
//!
//! Read in this order: [`Authority`] and [`canonical_path`] (normalising a request), [`PortTable`] (choosing the
//! listener), [`ListenerTable`] (choosing the rule), [`Traced`] (why the other rules lost), [`L4Table`] (TLS, TCP
//! and UDP), [`shadowed`] (unreachable matches), [`ListenerOverlaps`] (routes that lose traffic to others).
#![forbid(unsafe_code)]

mod ambiguous;
mod authority;
mod by_header;
mod by_listener;
mod calls;
mod candidate;
mod catch_alls;
mod cookie;
mod depths;
mod host_listeners;
mod hosts;
mod ingress;
mod key;
mod keyed;
mod l4;
mod leaf;
mod listener;
mod match_key;
mod order;
mod overlap;
mod paths;
mod patterns;
mod port;
mod precedence;
mod predicates;
mod prefilter;
mod preflight;
mod query;
mod ranked;
mod request;
mod shadow;
mod sharded;
mod table;
mod trace;

pub use ambiguous::AmbiguousPath;
pub use authority::{Authority, AuthorityError};
pub use by_listener::ByListener;
pub use candidate::Entry;
pub use cookie::cookie;
pub use l4::{L4Entry, L4Table};
pub use listener::{ListenerTable, Matched};
pub use order::{Ordered, in_order, order_between_namespaces};
pub use overlap::{ListenerOverlaps, LostRequests, Overlap, OverlapKind};
pub use port::{Misdirected, PortTable, Scheme};
pub use portcullis_model::{PathError, canonical_path};
pub use precedence::Criterion;
pub use predicates::Mismatch;
pub use preflight::Preflight;
pub use query::{decoded, query_parameter};
pub use request::{HeaderSource, Request, is_grpc};
pub use shadow::{Shadowed, shadowed};
pub use trace::{Traced, Tried, Verdict};
