//! Classes of I/O errors.

use std::io;

use rustix::io::Errno;

/// Whether the process or the system is out of descriptors or memory. Such an error says nothing about the file.
#[must_use]
pub fn is_exhaustion(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::OutOfMemory
        || matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Whether the path leads to no file. After any other error, a file may be there.
#[must_use]
pub fn is_absent(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::NAMETOOLONG)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_file_is_not_absent() {
        for (errno, exhaustion, absent) in [
            (Errno::MFILE, true, false),
            (Errno::NFILE, true, false),
            (Errno::NOMEM, true, false),
            (Errno::IO, false, false),
            (Errno::ACCESS, false, false),
            (Errno::STALE, false, false),
            (Errno::NOENT, false, true),
            (Errno::LOOP, false, true),
        ] {
            let error = io::Error::from(errno);
            assert_eq!((is_exhaustion(&error), is_absent(&error)), (exhaustion, absent), "{error}");
        }
    }
}
