//! Reduces the many kinds of file system events to the few that the reloader tells apart, above all whether a file is
//! still being written or is complete.

use notify::EventKind;
use notify::event::{AccessKind, AccessMode, CreateKind, ModifyKind, RenameMode};

/// What happened to a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// A file was created, and its contents may follow.
    FileCreated,
    /// A directory was created, and its contents may follow.
    DirectoryCreated,
    /// The file is being written.
    Written,
    /// The writer closed the file, or a complete file or directory was moved here.
    Completed,
    /// The permissions or timestamps changed, or the event is unspecific.
    Touched,
    /// The file or directory was deleted or moved away.
    Removed,
}

impl Effect {
    /// The effect of an event, or `None` if it is irrelevant.
    pub(super) fn from_event(kind: &EventKind) -> Option<Self> {
        match kind {
            EventKind::Access(AccessKind::Close(AccessMode::Write)) => Some(Self::Completed),
            EventKind::Access(_) => None,
            EventKind::Create(CreateKind::Folder) => Some(Self::DirectoryCreated),
            EventKind::Create(_) => Some(Self::FileCreated),
            EventKind::Modify(ModifyKind::Data(_)) => Some(Self::Written),
            EventKind::Modify(ModifyKind::Name(RenameMode::From)) | EventKind::Remove(_) => {
                Some(Self::Removed)
            }
            EventKind::Modify(ModifyKind::Name(RenameMode::Both)) => None, // already reported as From and To
            EventKind::Modify(ModifyKind::Name(_)) => Some(Self::Completed),
            EventKind::Modify(_) | EventKind::Any | EventKind::Other => Some(Self::Touched),
        }
    }
}
