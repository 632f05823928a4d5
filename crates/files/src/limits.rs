//! Every bound on what a file may be, with its unit and reason.

use std::time::Duration;

/// Bytes a single file may have: several times what 10,000 routes take, far below what would hurt.
pub const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;

/// Levels of nesting in a document; the deepest Gateway API object has fewer than 20.
pub const MAX_DEPTH: usize = 100;

/// Nodes (keys, scalars, lists and mappings) of one object, aliases expanded. Several times what the 1.5 MiB hold that
/// a cluster stores; an object is in memory three times while it is admitted.
pub const MAX_OBJECT_NODES: usize = 500_000;

/// Nodes of one document, which may be a `List` of objects: 100,000 routes of 100 nodes.
pub const MAX_DOCUMENT_NODES: usize = 10_000_000;

/// Nodes that aliases and merge keys may add to any file (a "billion laughs" stops here); go-yaml, and so kubectl,
/// stops at about the same number.
pub const ALIAS_NODES: usize = 400_000;

/// For each this many bytes of a file they may add one more node, so that large files can use them throughout.
pub const FILE_BYTES_PER_ALIAS_NODE: usize = 4;

/// Nodes that an aliased `{}` counts as: defaults make a whole rule or match of it.
pub const EMPTY_MAPPING_NODES: usize = 8;

/// Bytes of text that aliases and merge keys may add to a file, beyond its own size.
pub const ALIAS_BYTES: usize = 8 * 1024 * 1024;

/// Nodes of all rejected objects of a file, which are kept and read again for what they cover: about 4,000 routes.
pub const MAX_REJECTED_NODES: usize = 200_000;

/// Diagnostics of one rule that are reported for one file; further ones are counted.
pub const MAX_DIAGNOSTICS_PER_RULE: usize = 200;

/// Warnings about kustomizations, and about Helm charts, that are reported for all files together; a repository may
/// have hundreds, and all say the same.
pub const MAX_TOOL_WARNINGS: usize = 3;

/// Events that follow each other within this time become one change.
pub(crate) const COALESCE: Duration = Duration::from_millis(5);

/// How long the first half of a move waits for its second: the system tells them one after the other, so that it is
/// this long only if what was moved is somewhere now where we do not look.
pub(crate) const MOVE: Duration = Duration::from_millis(50);

/// How long a file that somebody has open for writing must be silent before it is read anyway.
pub(crate) const SILENCE: Duration = Duration::from_millis(100);

/// Events without a removal among them are acted on when none has followed for this long: a removal may be
/// the first half of an editor's way of saving. Longer than a program takes from one file to the next; every change waits for it.
pub(crate) const QUIET: Duration = Duration::from_micros(500);

/// A file changed within this time may be changed again without its times showing it.
pub(crate) const FRESH: Duration = Duration::from_millis(100);

/// Levels of folders within each other, the named one included.
pub const MAX_FOLDERS: usize = 64;

/// How often paths are looked at when the operating system gives no notice of changes.
pub(crate) const POLL: Duration = Duration::from_secs(2);
