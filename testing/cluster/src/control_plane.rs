//! The control plane: upstream etcd, kube-apiserver, kube-controller-manager and kubectl in one binary, and their
//! arguments.

mod arguments;
mod program;

pub use arguments::API_PORT;
pub(crate) use arguments::{ETCD, apiserver, controller_manager, etcd};
pub use program::program;
