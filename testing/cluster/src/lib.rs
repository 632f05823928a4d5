//! A Kubernetes cluster on one machine, for tests and experiments: the real control plane, kubelet, containerd and
//! kube-proxy. Needs Linux, root, Go, iproute2, nftables, containerd, runc and the CNI plugins. [`Networking`] adds IPv6
//! and DNS.
//!
//! Each cluster has its own network namespace and directory ([`network`], [`state`]), so several can run at once.
//! Starting a cluster removes any whose owning process has exited, so a crash leaves nothing behind for long.
//!
//! Read in this order: [`cluster`] (starting one, clients and fault injection), [`control_plane`] (the upstream
//! components and their arguments), [`node`] (the kubelet and containerd), [`registry`] (the images),
//! [`load_balancer`] (addresses for Services), [`bundle`] (the Gateway API CRDs),
//! [`network`], [`controller`] (Portcullis in a cluster), [`relay`] (faults of its connections),
//! [`image`], [`chart`] (its Helm chart), [`mesh`] (a release with
//! the mesh), [`inference`] (InferencePools), [`audit`] and [`rights`] (its API requests and RBAC permissions), [`conformance`] (the official suite,
//! Envoy Gateway's and the Inference Extension's), [`mod@bench`] (benchmarks).
#![forbid(unsafe_code)]

pub mod audit;
pub mod bench;
pub mod bundle;
mod certificates;
mod cgroup;
pub mod chart;
pub mod cluster;
pub mod conformance;
pub mod control_plane;
pub mod controller;
mod error;
pub mod image;
pub mod inference;
mod kubeconfig;
pub mod load_balancer;
pub mod mesh;
pub mod network;
pub mod node;
mod node_program;
mod privileges;
mod processes;
mod programs;
pub mod registry;
pub mod relay;
pub mod rights;
pub mod state;
pub mod static_binary;

pub use bundle::{Bundle, Channel};
pub use cgroup::Cgroup;
pub use cluster::{Additions, Cluster, Options};
pub use error::Error;
pub use network::{IpFamilies, Networking};
pub use privileges::is_possible;
