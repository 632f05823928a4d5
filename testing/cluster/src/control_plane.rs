//! The upstream programs of etcd and Kubernetes, and the arguments of the control plane.

mod arguments;
mod program;

pub use arguments::API_PORT;
pub(crate) use arguments::{ETCD, apiserver, controller_manager, etcd, scheduler};
pub(crate) use program::sources;
pub use program::{Kubernetes, program};
