//! Zero-copy relaying between sockets with `splice(2)`.
//!
//! All tunnels of a worker share one pipe, so a tunnel needs no extra descriptors. The pipe is empty between calls:
//! whatever the sink does not accept at once is read into the tunnel's buffer.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::pipe::{PipeFlags, SpliceFlags, fcntl_setpipe_size, pipe_with, splice};
use tokio::net::TcpStream;

use super::BrokenEnd;
use crate::buffers::{BULK, InBuf};

/// A worker's pipe, created on first use.
#[derive(Default)]
pub(crate) struct Splicer(Cell<Option<(File, OwnedFd)>>);

impl Splicer {
    /// Moves up to [`BULK`] bytes and returns how many were taken from the source. Those that the sink did not
    /// accept go into `rest`. If it returns 0, an ordinary read must check for end of stream.
    pub(super) fn pass(
        &self,
        from: &TcpStream,
        to: &TcpStream,
        rest: &mut InBuf,
    ) -> Result<usize, BrokenEnd> {
        let Some((exit, entry)) = self.0.take().or_else(|| open().ok()) else { return Ok(0) };
        let taken =
            moved(splice(from, None, &entry, None, BULK, SpliceFlags::NONBLOCK)).ok_or(BrokenEnd::Source)?;
        let given = match taken {
            0 => 0,
            _ => moved(splice(&exit, None, to, None, taken, SpliceFlags::NONBLOCK)).ok_or(BrokenEnd::Sink)?,
        };
        if given < taken {
            rest.fill_from(&exit, taken - given).map_err(|_| BrokenEnd::Source)?;
        }
        self.0.set(Some((exit, entry))); // only an empty pipe is reused
        Ok(taken)
    }
}

/// `None` if the connection is broken. In sandboxes that lack or forbid `splice`, nothing is moved.
fn moved(spliced: Result<usize, Errno>) -> Option<usize> {
    match spliced {
        Err(Errno::AGAIN | Errno::INTR | Errno::INVAL | Errno::NOSYS | Errno::PERM) => Some(0),
        other => other.ok(),
    }
}

fn open() -> io::Result<(File, OwnedFd)> {
    let (exit, entry) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK)?;
    // The pipe holds fragments that may be smaller than a page. A smaller pipe works too.
    let _ = fcntl_setpipe_size(&entry, 2 * BULK);
    Ok((exit.into(), entry))
}
