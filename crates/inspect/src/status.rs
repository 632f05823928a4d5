//! `portcullis status`: the statuses of objects as a table, text or JSON, and the state of the mesh's nodes.

mod mesh_nodes;
mod running;
mod statuses;
mod table;

pub use mesh_nodes::mesh_nodes_text;
pub use running::traffic_problems_text;
pub use statuses::{statuses_json, statuses_json_with_policies, statuses_text, statuses_text_with_policies};
pub use table::status_table;
