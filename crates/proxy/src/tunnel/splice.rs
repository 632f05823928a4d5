//! Zero-copy relaying between sockets with `splice(2)`.
//!
//! `splice` moves bytes through a kernel pipe: from the source socket into the pipe, and from there to the sink socket. All
//! tunnels of a worker share one pipe, so a tunnel needs no extra descriptors. For that, the pipe must be empty between
//! calls. So whatever the sink does not accept at once is read into the tunnel's buffer.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::pipe::{PipeFlags, SpliceFlags, fcntl_setpipe_size, pipe_with, splice};
use tokio::net::TcpStream;

use super::BrokenEnd;
use crate::buffers::{BULK_BUFFER_BYTES, InBuf};

/// The read end and the write end of a worker's pipe, created on first use.
#[derive(Default)]
pub(super) struct Splicer(Cell<Option<(File, OwnedFd)>>);

impl Splicer {
    /// Moves up to [`BULK_BUFFER_BYTES`] bytes, and returns how many were taken from the source. Those that the sink did not
    /// accept go into `unwritten`.
    ///
    /// A result of 0 may mean that there is no data, that the source has ended, or that `splice` is unavailable. The caller
    /// must find out with an ordinary read.
    pub(super) fn transfer(
        &self,
        from: &TcpStream,
        to: &TcpStream,
        unwritten: &mut InBuf,
    ) -> Result<usize, BrokenEnd> {
        let Some((read_end, write_end)) = self.0.take().or_else(|| open_pipe().ok()) else { return Ok(0) };

        let into_pipe = splice(from, None, &write_end, None, BULK_BUFFER_BYTES, SpliceFlags::NONBLOCK);
        let read_len = spliced_len(into_pipe).ok_or(BrokenEnd::Source)?;
        let mut written = 0;
        if read_len > 0 {
            let out_of_pipe = splice(&read_end, None, to, None, read_len, SpliceFlags::NONBLOCK);
            written = spliced_len(out_of_pipe).ok_or(BrokenEnd::Sink)?;
        }
        if written < read_len {
            unwritten.fill_from(&read_end, read_len - written).map_err(|_| BrokenEnd::Source)?;
        }
        // The pipe is put back only now that it is empty. After an error it may hold this tunnel's bytes, and is dropped.
        self.0.set(Some((read_end, write_end)));
        Ok(read_len)
    }
}

/// The bytes that a `splice` call has moved, or `None` if the connection is broken. It is 0 if the call would block, and
/// also in sandboxes that lack or forbid `splice`.
fn spliced_len(spliced: Result<usize, Errno>) -> Option<usize> {
    match spliced {
        Err(Errno::AGAIN | Errno::INTR | Errno::INVAL | Errno::NOSYS | Errno::PERM) => Some(0),
        other => other.ok(),
    }
}

fn open_pipe() -> io::Result<(File, OwnedFd)> {
    let (read_end, write_end) = pipe_with(PipeFlags::CLOEXEC | PipeFlags::NONBLOCK)?;
    // A pipe's size counts pages, and a socket's data may fill each page only partly. So we ask for twice the bytes that we
    // move. If that fails, a smaller pipe works too.
    let _ = fcntl_setpipe_size(&write_end, 2 * BULK_BUFFER_BYTES);
    Ok((read_end.into(), write_end))
}
