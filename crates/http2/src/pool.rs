//! Each thread's spare buffers, so that busy connections do not allocate and idle ones hold nothing.

use std::cell::RefCell;

use portcullis_http1::Fields;

/// The most spare buffers for output.
const MAX_BUFFERS: usize = 32;
/// Buffers with a larger capacity, in bytes, are freed.
const MAX_BUFFER_BYTES: usize = 128 << 10;
/// The most spare buffers for header blocks.
const MAX_HEADER_BLOCKS: usize = 256;

thread_local! {
    static BUFFERS: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
    static HEADER_BLOCKS: RefCell<Vec<(Fields, Vec<u8>)>> = const { RefCell::new(Vec::new()) };
}

/// An empty buffer, which is a spare one if the thread has any.
pub(crate) fn take_buffer() -> Vec<u8> {
    match BUFFERS.try_with(|spare| spare.borrow_mut().pop()) {
        Ok(Some(buffer)) => buffer,
        Ok(None) | Err(_) => Vec::new(),
    }
}

/// Keeps a buffer for reuse, unless it has no allocation, is too large, or the thread has enough.
pub(crate) fn give_back_buffer(mut buffer: Vec<u8>) {
    if (1..=MAX_BUFFER_BYTES).contains(&buffer.capacity()) {
        buffer.clear();
        // This fails only while the thread ends.
        let _ = BUFFERS.try_with(|spare| push_if_room(spare, buffer, MAX_BUFFERS));
    }
}

/// Empty buffers for the fields and the pseudo-headers of a header block.
pub(crate) fn take_header_block() -> (Fields, Vec<u8>) {
    match HEADER_BLOCKS.try_with(|spare| spare.borrow_mut().pop()) {
        Ok(Some(buffers)) => buffers,
        Ok(None) | Err(_) => (Fields::default(), Vec::new()),
    }
}

pub(crate) fn give_back_header_block(mut fields: Fields, mut text: Vec<u8>) {
    fields.clear();
    text.clear();

    // This fails only while the thread ends.
    let _ = HEADER_BLOCKS.try_with(|spare| push_if_room(spare, (fields, text), MAX_HEADER_BLOCKS));
}

/// Frees some of this thread's spare buffers. `count_to_keep` is given the number of spares in a pool, and returns how
/// many of them to keep.
pub fn trim_pools(count_to_keep: impl Fn(usize) -> usize) {
    BUFFERS.with_borrow_mut(|spare| spare.truncate(count_to_keep(spare.len())));
    HEADER_BLOCKS.with_borrow_mut(|spare| spare.truncate(count_to_keep(spare.len())));
}

fn push_if_room<T>(spare: &RefCell<Vec<T>>, item: T, limit: usize) {
    let mut spare = spare.borrow_mut();
    if spare.len() < limit {
        spare.push(item);
    }
}
