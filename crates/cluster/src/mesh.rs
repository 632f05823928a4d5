//! What the mesh needs from the cluster besides routes and Services: its [`pods`], its [`proxies`] and its [`xmesh`]
//! object.

mod pods;
mod proxies;
mod xmesh;

pub use pods::{ClientPod, ClientPods, watch_client_pods};
pub use proxies::{MeshProxyResponse, read_mesh_proxies};
pub use xmesh::{MeshDescription, maintain_xmesh};
