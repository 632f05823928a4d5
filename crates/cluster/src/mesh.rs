//! What the service mesh needs from the cluster besides routes and Services: the [`pods`] that can be its clients, the
//! reports of its [`proxies`], and the [`xmesh`] object in which the mesh announces its features.

mod pods;
mod proxies;
mod xmesh;

pub use pods::{ClientPod, ClientPods, watch_client_pods};
pub use proxies::{MeshProxyResponse, read_mesh_proxies};
pub use xmesh::{MeshDescription, maintain_xmesh};
