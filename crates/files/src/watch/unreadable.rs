//! Decides which changes wait while a file or directory cannot be read. Its contents are then unknown, which is not the
//! same as empty.

use crate::reader::Reader;
use crate::rules::REMOVAL_DEFERRED;
use portcullis_api::{Diagnostic, ObjectKey};
use portcullis_io::is_exhaustion;
use std::collections::HashSet;
use std::io;

/// The one error to report for all unreadable paths. Running out of file descriptors or memory is preferred, since that
/// holds up all changes, and other errors only deletions.
pub(super) fn worst_error(reader: &Reader) -> Option<&io::Error> {
    reader.tree.unreadable().map(|(_, error)| error).max_by_key(|error| is_exhaustion(error))
}

/// The objects whose changes wait until every path can be read.
pub(super) fn waiting_objects(reader: &Reader) -> HashSet<ObjectKey> {
    match worst_error(reader) {
        None => HashSet::new(),
        // The process is out of file descriptors or memory, so it is a matter of chance which files of an edit were
        // read: perhaps a new route's, but not its policy's. All changes wait.
        Some(error) if is_exhaustion(error) => reader.pending_keys().cloned().collect(),
        // An error such as missing permissions may last long, so the other files are still reloaded. Only deletions
        // wait, because a missing object may have been moved to the unreadable file.
        Some(_) => reader.pending_deletions().cloned().collect(),
    }
}

/// A warning that names the objects whose deletion waits, if there are any.
pub(super) fn deferred_deletions(reader: &Reader) -> Option<Diagnostic> {
    let (path, _) = reader.tree.unreadable().next()?;
    let mut deletions = reader.pending_deletions();
    let first = deletions.next()?;
    let objects = match deletions.count() {
        0 => first.to_string(),
        more => format!("{first} and {more} more"),
    };
    let message = format!("{objects} may have moved here from another file: still served");
    Some(reader.tree.path_error(path, &REMOVAL_DEFERRED, message))
}
