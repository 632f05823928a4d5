//! Limits how much aliases and merge keys may expand a file. Without a limit, a small file with nested aliases could
//! expand to billions of nodes (the "billion laughs" attack).

use super::{Location, ParseError};
use crate::limits::{ALIAS_BYTES, ALIAS_NODES, FILE_BYTES_PER_ALIAS_NODE};
use portcullis_api::diagnostic::with_separators;

/// The size of a subtree, with aliases expanded. Keys count as nodes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub(super) nodes: usize,
    /// The bytes of text in its scalars.
    pub(super) bytes: usize,
    /// The extra nodes that the subtree's empty mappings will grow by. Validation fills a `{}` with defaults, such as a
    /// whole route rule, so an alias of it costs more than one node.
    pub(super) defaults: usize,
}

impl std::ops::AddAssign for Size {
    fn add_assign(&mut self, other: Self) {
        self.nodes = self.nodes.saturating_add(other.nodes);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.defaults = self.defaults.saturating_add(other.defaults);
    }
}

/// The expansion that is allowed for a whole file. If each document had its own budget, a file could multiply it by
/// having many documents.
pub(super) struct Budget {
    limit: Size,
    spent: Size,
}

impl Budget {
    /// The budget for a text of this many bytes.
    pub(super) fn for_text(bytes: usize) -> Self {
        let limit = Size {
            nodes: ALIAS_NODES + bytes / FILE_BYTES_PER_ALIAS_NODE,
            bytes: ALIAS_BYTES + bytes,
            // `spend` counts defaults as nodes, so they need no limit of their own.
            defaults: 0,
        };
        Self { limit, spent: Size::default() }
    }

    /// Charges the expansion of an alias or merge key at `location`. Fails once the budget is exceeded.
    pub(super) fn spend(&mut self, size: Size, location: Location) -> Result<(), ParseError> {
        self.spent += Size { nodes: size.nodes.saturating_add(size.defaults), ..size };
        if !self.is_exhausted() {
            return Ok(());
        }

        let limit = if self.spent.nodes > self.limit.nodes {
            format!("{} nodes", with_separators(self.limit.nodes))
        } else {
            format!("{} bytes", with_separators(self.limit.bytes))
        };
        let parse_error =
            ParseError::new(location, format!("aliases and merge keys add more than {limit} to this file"));
        Err(parse_error.with_hint("use fewer or smaller aliases, or split the file"))
    }

    /// Whether the budget is exceeded, so that the rest of the file is skipped.
    pub(super) fn is_exhausted(&self) -> bool {
        self.spent.nodes > self.limit.nodes || self.spent.bytes > self.limit.bytes
    }
}
