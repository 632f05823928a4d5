//! Connection buffers. They come from the worker's pool and return to it when empty, so that an idle connection
//! holds none.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of a read buffer, in bytes. It holds a TLS record, or most HTTP message heads together with a small body.
pub(crate) const READ_BUFFER_BYTES: usize = 16 * 1024;
/// The size of a read buffer for bulk transfers, in bytes.
pub(crate) const BULK_BUFFER_BYTES: usize = 128 * 1024;
/// The number of read buffers, and of write buffers, that a worker pools.
const POOL_SIZE: usize = 256;
/// The number of bulk buffers that a worker pools.
const BULK_POOL_SIZE: usize = 16;
/// Write buffers with a larger capacity, in bytes, are not pooled.
const MAX_POOLED_CAPACITY: usize = 64 * 1024;

/// A worker's buffer pool.
#[derive(Default)]
pub(crate) struct Buffers {
    read: RefCell<Vec<Box<[u8]>>>,
    bulk: RefCell<Vec<Box<[u8]>>>,
    write: RefCell<Vec<Vec<u8>>>,
}

/// A read buffer: bytes that were received and not yet consumed.
pub(crate) struct InBuf {
    buffers: Rc<Buffers>,
    /// Unallocated while the buffer is empty.
    data: Box<[u8]>,
    /// The unconsumed bytes are `data[start..end]`.
    start: usize,
    end: usize,
    /// Whether the next read takes a bulk buffer.
    wants_bulk: bool,
}

/// A write buffer.
pub(crate) struct OutBuf {
    buffers: Rc<Buffers>,
    data: Vec<u8>,
    /// How many bytes at the front of `data` have been written already.
    written: usize,
}

impl Buffers {
    /// Frees spare buffers. `how_many_to_keep` is called once for each pool, with the number of buffers in it.
    pub(crate) fn trim(&self, how_many_to_keep: impl Fn(usize) -> usize) {
        truncate(&self.read, &how_many_to_keep);
        truncate(&self.bulk, &how_many_to_keep);
        truncate(&self.write, &how_many_to_keep);
    }

    /// Takes a read buffer from the pool, or allocates one. With `wants_bulk`, it is a bulk buffer.
    fn take(&self, wants_bulk: bool) -> Box<[u8]> {
        let (pool, size) =
            if wants_bulk { (&self.bulk, BULK_BUFFER_BYTES) } else { (&self.read, READ_BUFFER_BYTES) };
        pool.borrow_mut().pop().unwrap_or_else(|| vec![0; size].into())
    }

    /// Returns a read buffer to its pool. The buffer is freed instead if the pool is full, or if the buffer has grown to
    /// a size that no pool has.
    #[inline(never)]
    fn give_back(&self, data: Box<[u8]>) {
        let (pool, max_pooled) = match data.len() {
            READ_BUFFER_BYTES => (&self.read, POOL_SIZE),
            BULK_BUFFER_BYTES => (&self.bulk, BULK_POOL_SIZE),
            _ => return,
        };
        let mut pool = pool.borrow_mut();
        if pool.len() < max_pooled {
            pool.push(data);
        }
    }
}

/// Shortens a pool. `how_many_to_keep` is called with the number of items in it.
pub(crate) fn truncate<T>(pool: &RefCell<Vec<T>>, how_many_to_keep: impl Fn(usize) -> usize) {
    let mut pool = pool.borrow_mut();
    let len = how_many_to_keep(pool.len());
    pool.truncate(len);
}

impl InBuf {
    pub(crate) fn new(buffers: &Rc<Buffers>) -> InBuf {
        InBuf { buffers: Rc::clone(buffers), data: Box::default(), start: 0, end: 0, wants_bulk: false }
    }

    /// Uses a [`BULK_BUFFER_BYTES`] buffer for the next read, unless data is buffered.
    pub(crate) fn expect_bulk(&mut self) {
        self.wants_bulk = true;
    }

    /// The memory that the buffer takes, in bytes.
    pub(crate) fn capacity(&self) -> usize {
        self.data.len()
    }

    /// The unconsumed bytes.
    pub(crate) fn filled(&self) -> &[u8] {
        self.data.get(self.start..self.end).unwrap_or_default()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Drops bytes from the front.
    pub(crate) fn consume(&mut self, len: usize) {
        self.start = (self.start + len).min(self.end);
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        }
    }

    /// Reads more; 0 means end of stream. The caller must not call this while `limit` bytes are buffered.
    pub(crate) fn poll_fill<S: AsyncRead + Unpin>(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut S,
        limit: usize,
    ) -> Poll<io::Result<usize>> {
        self.reserve(limit);
        let mut free = ReadBuf::new(self.data.get_mut(self.end..).unwrap_or_default());
        let polled = Pin::new(stream).poll_read(cx, &mut free);
        let read = free.filled().len();
        self.end += read;

        // An idle connection holds no buffer while it waits.
        if self.is_empty() {
            self.release();
        }
        ready!(polled)?;
        Poll::Ready(Ok(read))
    }

    /// Reads `len` bytes, at most [`BULK_BUFFER_BYTES`], from a source that does not block.
    #[cfg(all(target_os = "linux", not(feature = "portable")))]
    pub(crate) fn fill_from(&mut self, mut source: impl io::Read, len: usize) -> io::Result<()> {
        self.wants_bulk = true;
        self.reserve(BULK_BUFFER_BYTES);
        let free = self.data.get_mut(self.end..self.end + len).ok_or(io::ErrorKind::OutOfMemory)?;
        source.read_exact(free)?;
        self.end += len;
        Ok(())
    }

    /// Writes the unconsumed bytes, and then returns the memory to the pool.
    pub(crate) fn poll_write<S: AsyncWrite + Unpin>(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut S,
    ) -> Poll<io::Result<()>> {
        while !self.is_empty() {
            match ready!(Pin::new(&mut *stream).poll_write(cx, self.filled()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.consume(written),
            }
            self.release();
        }
        Poll::Ready(Ok(()))
    }

    /// Makes room for a read: takes a buffer from the pool, moves the contents to the front, or grows towards `limit`.
    fn reserve(&mut self, limit: usize) {
        // A request for a bulk buffer applies to one read only. An empty buffer of the wrong size goes back to the pool,
        // so that one of the wanted size is taken below.
        let wants_bulk = std::mem::take(&mut self.wants_bulk);
        let has_bulk = self.data.len() == BULK_BUFFER_BYTES;
        if self.is_empty() && wants_bulk != has_bulk {
            self.release();
        }

        if self.data.is_empty() {
            self.data = self.buffers.take(wants_bulk);
            return;
        }
        if self.end != self.data.len() {
            return; // there is room after the contents
        }

        if self.start > 0 {
            self.data.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        } else {
            // The buffer grows by at least one byte, because a read without room would look like the end of the stream.
            let max_len = limit.max(self.end + 1);
            let mut larger = std::mem::take(&mut self.data).into_vec();
            larger.resize((self.end * 2).min(max_len), 0);
            self.data = larger.into();
        }
    }

    /// Returns the memory to the pool if the buffer is empty.
    #[inline]
    pub(crate) fn release(&mut self) {
        if self.is_empty() && !self.data.is_empty() {
            self.buffers.give_back(std::mem::take(&mut self.data));
        }
    }

    /// Discards the contents and returns the memory to the pool.
    pub(crate) fn clear(&mut self) {
        self.consume(self.end);
        self.release();
    }

    /// Takes the contents, to hand them to another protocol.
    pub(crate) fn take(&mut self) -> Vec<u8> {
        let bytes = self.filled().to_vec();
        self.consume(bytes.len());
        self.release();
        bytes
    }
}

impl Drop for InBuf {
    fn drop(&mut self) {
        self.clear();
    }
}

impl OutBuf {
    pub(crate) fn new(buffers: &Rc<Buffers>) -> OutBuf {
        OutBuf { buffers: Rc::clone(buffers), data: Vec::new(), written: 0 }
    }

    /// The vector to append to. Takes one from the pool if this buffer holds no memory.
    pub(crate) fn tail(&mut self) -> &mut Vec<u8> {
        if self.data.capacity() == 0
            && let Some(pooled) = self.buffers.write.borrow_mut().pop()
        {
            self.data = pooled;
        }
        &mut self.data
    }

    /// The memory that the buffer takes, in bytes.
    pub(crate) fn capacity(&self) -> usize {
        self.data.capacity()
    }

    /// How many bytes are still to be written.
    pub(crate) fn pending(&self) -> usize {
        self.data.len() - self.written
    }

    /// Writes everything; ready when nothing is left.
    pub(crate) fn poll_write<S: AsyncWrite + Unpin>(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut S,
    ) -> Poll<io::Result<()>> {
        while let Some(rest @ [_, ..]) = self.data.get(self.written..) {
            match ready!(Pin::new(&mut *stream).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.written += written,
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Writes the buffered bytes and then `data`, as far as the stream accepts them now. Only the remainder is
    /// copied.
    pub(crate) fn write_through<S: AsyncWrite + Unpin>(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut S,
        mut data: &[u8],
    ) -> io::Result<()> {
        while !data.is_empty() {
            let pending_bytes = self.data.get(self.written..).unwrap_or_default();
            let parts = [io::IoSlice::new(pending_bytes), io::IoSlice::new(data)];
            let written = match Pin::new(&mut *stream).poll_write_vectored(cx, &parts)? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(written) => written,
                Poll::Pending => break,
            };

            // The buffered bytes went first, and the rest came from `data`.
            let written_from_data = written.saturating_sub(pending_bytes.len());
            data = data.get(written_from_data..).unwrap_or_default();
            self.written += written.min(pending_bytes.len());
        }

        self.append(data);
        Ok(())
    }

    /// Appends `data`. The bytes that have been written are discarded first. Otherwise the buffer would grow without bound
    /// for a peer that keeps reading but never quite catches up.
    pub(crate) fn append(&mut self, data: &[u8]) {
        self.forget_written();
        self.tail().extend_from_slice(data);
    }

    /// Discards the bytes that have been written.
    pub(crate) fn forget_written(&mut self) {
        self.data.drain(..std::mem::take(&mut self.written));
    }

    /// Whether none of the buffered bytes has been written yet.
    pub(crate) fn is_unwritten(&self) -> bool {
        self.written == 0
    }

    /// Discards the contents and keeps the memory.
    pub(crate) fn clear(&mut self) {
        self.data.clear();
        self.written = 0;
    }

    /// Discards the contents and returns the memory to the pool.
    pub(crate) fn release(&mut self) {
        if self.data.capacity() == 0 {
            return;
        }

        self.clear();
        let data = std::mem::take(&mut self.data);
        let mut pool = self.buffers.write.borrow_mut();
        if data.capacity() <= MAX_POOLED_CAPACITY && pool.len() < POOL_SIZE {
            pool.push(data);
        }
    }
}

impl Drop for OutBuf {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn an_idle_connection_holds_no_buffer() {
        let buffers = Rc::new(Buffers::default());
        let mut input = InBuf::new(&buffers);
        let mut stream = reader(b"hello");
        let read = std::future::poll_fn(|cx| input.poll_fill(cx, &mut stream, 1 << 16)).await.unwrap();
        assert_eq!((read, input.filled()), (5, &b"hello"[..]));
        input.consume(5);
        input.release();
        assert!(input.data.is_empty());
        assert_eq!(buffers.read.borrow().len(), 1);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_long_head_grows_the_buffer_up_to_the_limit() {
        let buffers = Rc::new(Buffers::default());
        let mut input = InBuf::new(&buffers);
        let text = vec![b'x'; 40_000];
        let mut stream = reader(&text);
        while input.filled().len() < text.len() {
            std::future::poll_fn(|cx| input.poll_fill(cx, &mut stream, 1 << 16)).await.unwrap();
        }
        assert_eq!(input.filled(), text);
        input.consume(39_999);
        assert_eq!(input.take(), b"x");
        assert!(buffers.read.borrow().is_empty(), "a buffer of unusual size is not kept");
    }

    fn reader(bytes: &[u8]) -> BytesReader {
        BytesReader(bytes.to_vec())
    }

    struct BytesReader(Vec<u8>);

    impl AsyncRead for BytesReader {
        fn poll_read(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            buf: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            let len = self.0.len().min(buf.remaining());
            buf.put_slice(&self.0[..len]);
            self.0.drain(..len);
            Poll::Ready(Ok(()))
        }
    }
}
