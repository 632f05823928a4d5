//! From one socket to another within the kernel (`splice(2)`), which spares both copies.
//!
//! A worker has one pipe for all its tunnels, and it is empty between their turns: what a sink does not take at once is read
//! into the tunnel's buffer. So a tunnel costs no further descriptors.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::pipe::{PipeFlags, SpliceFlags, fcntl_setpipe_size, pipe_with, splice};
use tokio::net::TcpStream;

use super::Broken;
use crate::buffers::{BULK, InBuf};

/// A worker's pipe, made when it is first needed.
#[derive(Default)]
pub(crate) struct Splicer(Cell<Option<(File, OwnedFd)>>);

impl Splicer {
    /// Moves up to [`BULK`] bytes; gives how many it took from the source, of which `rest` has those that the sink did not take.
    /// Whether a source that gives nothing has ended is for an ordinary read to find out.
    pub(super) fn pass(&self, from: &TcpStream, to: &TcpStream, rest: &mut InBuf) -> Result<usize, Broken> {
        let Some((exit, entry)) = self.0.take().or_else(|| open().ok()) else { return Ok(0) };
        let taken =
            moved(splice(from, None, &entry, None, BULK, SpliceFlags::NONBLOCK)).ok_or(Broken::Source)?;
        let given = match taken {
            0 => 0,
            _ => moved(splice(&exit, None, to, None, taken, SpliceFlags::NONBLOCK)).ok_or(Broken::Sink)?,
        };
        if given < taken {
            rest.fill_from(&exit, taken - given).map_err(|_| Broken::Source)?;
        }
        self.0.set(Some((exit, entry))); // only an empty one is used again
        Ok(taken)
    }
}

/// None if the connection has broken. Sandboxes that lack the call, or forbid it, move nothing.
fn moved(spliced: Result<usize, Errno>) -> Option<usize> {
    match spliced {
        Err(Errno::AGAIN | Errno::INTR | Errno::INVAL | Errno::NOSYS | Errno::PERM) => Some(0),
        other => other.ok(),
    }
}

fn open() -> io::Result<(File, OwnedFd)> {
    let (exit, entry) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK)?;
    // It holds fragments, which may be smaller than pages. A smaller pipe works too.
    let _ = fcntl_setpipe_size(&entry, 2 * BULK);
    Ok((exit.into(), entry))
}
