//! Gateway addresses: from an address pool, from the node, or from a Service in front of the node.
//!
//! [`AddressAllocator`] assigns each Gateway its own address from an [`AddressPool`] and does no I/O.
//! [`watch_published`] follows the external addresses of a Service. Both return *reports*, which the caller puts into the
//! store: facts that are stored beside the objects, and from which the Gateways' statuses are computed.

mod allocator;
mod deprecated;
mod node;
mod pool;
mod published;

pub use allocator::{AddressAllocator, status_addresses};
pub(crate) use allocator::{diff_reports, is_ours};
pub use deprecated::*;
pub use node::node_addresses;
pub use pool::AddressPool;
pub(crate) use published::external_addresses;
pub use published::watch_published;
