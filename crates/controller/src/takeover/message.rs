//! A message between the old and the new process of a hot restart: first some sockets, then a length-prefixed payload.

use std::io;
use std::os::fd::OwnedFd;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use super::descriptors;

/// The largest payload, in bytes: several times what a thousand workers on a hundred ports need.
const MAX_PAYLOAD_BYTES: u32 = 64 << 20;

/// Sends the sockets, then the payload.
pub(super) async fn send(stream: &mut UnixStream, payload: &[u8], sockets: &[OwnedFd]) -> io::Result<()> {
    descriptors::send(stream, sockets).await?;
    write(stream, payload).await
}

/// Receives what [`send`] sends.
pub(super) async fn receive(stream: &mut UnixStream) -> io::Result<(Vec<u8>, Vec<OwnedFd>)> {
    let sockets = descriptors::receive(stream).await?;
    Ok((read(stream).await?, sockets))
}

/// Writes a payload without sockets, after its length as a big-endian `u32`.
pub(super) async fn write(stream: &mut UnixStream, payload: &[u8]) -> io::Result<()> {
    let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
    stream.write_u32(length).await?;
    stream.write_all(payload).await
}

/// Reads what [`write()`] writes.
pub(super) async fn read(stream: &mut UnixStream) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    if length > MAX_PAYLOAD_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }

    let mut payload = Vec::new();
    let bytes_read = stream.take(length.into()).read_to_end(&mut payload).await?;
    if bytes_read == usize::try_from(length).unwrap_or(usize::MAX) {
        Ok(payload)
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}
