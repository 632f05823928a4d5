//! What aliases and merge keys may add to one file.

use super::{Fault, Place};
use crate::limits::{ALIAS_BYTES, ALIAS_NODES, FILE_BYTES_PER_ALIAS_NODE};
use portcullis_api::diagnostic::grouped;

/// The size of a node with all below it, aliases expanded. Keys count as nodes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub(super) nodes: usize,
    /// Of the text of scalars.
    pub(super) bytes: usize,
    /// Further nodes that an alias to it is charged, for the defaults that fill its empty mappings.
    pub(super) defaults: usize,
}

impl std::ops::AddAssign for Size {
    fn add_assign(&mut self, other: Self) {
        self.nodes = self.nodes.saturating_add(other.nodes);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.defaults = self.defaults.saturating_add(other.defaults);
    }
}

/// One budget for all documents of a file: a budget for each would let a file repeat the largest expansion at will.
pub(super) struct Budget {
    limit: Size,
    spent: Size,
}

impl Budget {
    /// The budget of a text of this many bytes.
    pub(super) fn of_text(bytes: usize) -> Self {
        let limit = Size {
            nodes: ALIAS_NODES + bytes / FILE_BYTES_PER_ALIAS_NODE,
            bytes: ALIAS_BYTES + bytes,
            defaults: 0,
        };
        Self { limit, spent: Size::default() }
    }

    /// Charges an expansion.
    pub(super) fn spend(&mut self, size: Size, place: Place) -> Result<(), Fault> {
        self.spent += Size { nodes: size.nodes.saturating_add(size.defaults), ..size };
        if !self.is_exhausted() {
            return Ok(());
        }
        let limit = if self.spent.nodes > self.limit.nodes {
            format!("{} nodes", grouped(self.limit.nodes))
        } else {
            format!("{} bytes", grouped(self.limit.bytes))
        };
        let fault = Fault::new(place, format!("aliases and merge keys add more than {limit} to this file"));
        Err(fault.with_hint("use fewer or smaller aliases, or split the file"))
    }

    /// Whether the rest of the file is not to be read.
    pub(super) fn is_exhausted(&self) -> bool {
        self.spent.nodes > self.limit.nodes || self.spent.bytes > self.limit.bytes
    }
}
