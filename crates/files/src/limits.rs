//! The limits on input files and the timing of reloads, each with its unit and reason.

use std::time::Duration;

/// The maximum size of a file, in bytes: several times what 10,000 routes take, and far too little to do harm.
pub const MAX_FILE_BYTES: u64 = 64 * 1024 * 1024;

/// The maximum nesting depth of a document. The deepest Gateway API object has fewer than 20 levels.
pub const MAX_DEPTH: usize = 100;

/// The maximum number of nodes (keys, scalars, lists and mappings) in one object, with aliases expanded. That is
/// several times what fits in a cluster's 1.5 MiB limit. An object is in memory three times during admission.
pub const MAX_OBJECT_NODES: usize = 500_000;

/// The maximum number of nodes in one document, which may be a `List`: 100,000 routes of 100 nodes.
pub const MAX_DOCUMENT_NODES: usize = 10_000_000;

/// The nodes that aliases and merge keys may add to any file, which stops a "billion laughs" attack. go-yaml, and
/// so kubectl, stops at about the same number.
pub const ALIAS_NODES: usize = 400_000;

/// Aliases may add one more node per this many bytes of the file, so that large files can use them throughout.
pub const FILE_BYTES_PER_ALIAS_NODE: usize = 4;

/// The nodes that an aliased `{}` counts as, since defaulting expands it into a whole rule or match.
pub const EMPTY_MAPPING_NODES: usize = 8;

/// Bytes of text that aliases and merge keys may add to a file, beyond its own size.
pub const ALIAS_BYTES: usize = 8 * 1024 * 1024;

/// The maximum number of nodes in a file's rejected objects, about 4,000 routes. They are kept and parsed again to
/// find the traffic that they cover.
pub const MAX_REJECTED_NODES: usize = 200_000;

/// The maximum number of diagnostics per rule and file. Further ones are only counted.
pub const MAX_DIAGNOSTICS_PER_RULE: usize = 200;

/// The maximum number of warnings about kustomizations, and about Helm charts, across all files. A repository may
/// have hundreds, and they all say the same.
pub const MAX_TOOL_WARNINGS: usize = 3;

/// Events within this window are coalesced into one change.
pub(crate) const COALESCE_WINDOW: Duration = Duration::from_millis(5);

/// How long the first event of a rename waits for the second. They normally arrive together, so this elapses only
/// if the file was moved out of the watched tree.
pub(crate) const RENAME_TIMEOUT: Duration = Duration::from_millis(50);

/// How long a file that is still open for writing must be idle before it is read anyway.
pub(crate) const WRITE_IDLE_TIMEOUT: Duration = Duration::from_millis(100);

/// How long no file must have changed before a protection is removed. It outlasts an editor's save and a script's pause
/// between two writes.
pub const SETTLE_TIME: Duration = Duration::from_secs(1);

/// The longest time that the same removals wait for other files to settle, since some files are rewritten constantly.
pub const MAX_SETTLE_TIME: Duration = Duration::from_secs(10);

/// The longest delay with which the end of the wait for files to settle may be noticed. A longer delay means that the
/// process has stalled, and the wait starts again.
pub(crate) const MAX_SETTLE_LATENESS: Duration = Duration::from_millis(100);

/// Events that include no removal are processed once none has followed for this long. (A removal may be the first
/// half of an editor's save.) It is longer than a program takes between two files, and it delays every change.
pub(crate) const DEBOUNCE: Duration = Duration::from_micros(500);

/// A file modified within this time may be modified again without its timestamps changing.
pub(crate) const RACY_WINDOW: Duration = Duration::from_millis(100);

/// The maximum directory depth, including the root.
pub const MAX_FOLDERS: usize = 64;

/// The polling interval when file system notifications are unavailable.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(2);
