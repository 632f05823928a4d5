//! `portcullis status`: the statuses of objects as a table, text or JSON, and the state of the mesh's nodes.

mod deprecated;
mod mesh_nodes;
mod running;
mod statuses;
mod table;

pub use deprecated::*;
pub use mesh_nodes::mesh_nodes_text;
pub use running::traffic_problems_text;
pub use statuses::StatusList;
pub use table::status_table;
