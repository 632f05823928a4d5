//! Saves memory by sharing (interning) the short strings that thousands of objects repeat: groups, kinds, namespaces,
//! parents and reasons.

use std::cell::RefCell;
use std::sync::Arc;

/// The number of slots in each thread's cache. A string's hash picks its slot, and a new string evicts the one that is
/// there. The cache therefore never grows, and needs no cleaning up.
const SLOTS: usize = 1024;
/// The maximum length of an interned string, in bytes. Longer ones rarely repeat.
const MAX_LENGTH: usize = 64;

thread_local! {
    static CACHE: RefCell<Box<[Option<Arc<str>>]>> = RefCell::new(vec![None; SLOTS].into());
}

/// The string as an `Arc`, shared with an equal one if this thread has seen one recently.
pub fn intern(text: &str) -> Arc<str> {
    if text.len() > MAX_LENGTH {
        return text.into();
    }
    let hash = text.bytes().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    CACHE.with_borrow_mut(|cache| match cache.get_mut(hash % SLOTS) {
        Some(Some(cached)) if **cached == *text => Arc::clone(cached),
        Some(slot) => Arc::clone(slot.insert(text.into())),
        // Not reached: the index is below `SLOTS`.
        None => text.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_strings_are_shared_and_slot_collisions_are_harmless() {
        assert!(Arc::ptr_eq(&intern("Gateway"), &intern("Gateway")));
        for text in (0..3 * SLOTS).map(|number| number.to_string()) {
            assert_eq!(*intern(&text), text);
        }
    }
}
