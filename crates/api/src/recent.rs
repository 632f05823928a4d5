//! One copy of the short texts that thousands of objects repeat: groups, kinds, namespaces, parents, reasons.

use std::cell::RefCell;
use std::sync::Arc;

/// Texts that a thread remembers. Each has one place, and takes it from whichever was there, so nothing needs clearing away.
const PLACES: usize = 1024;
/// Longer texts, in bytes, seldom repeat.
const LONGEST: usize = 64;

thread_local! {
    static RECENT: RefCell<Box<[Option<Arc<str>>]>> = RefCell::new(vec![None; PLACES].into());
}

/// The text, in the memory of an equal one if this thread has lately seen such a one.
pub fn shared(text: &str) -> Arc<str> {
    if text.len() > LONGEST {
        return text.into();
    }
    let hash = text.bytes().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    RECENT.with_borrow_mut(|recent| match recent.get_mut(hash % PLACES) {
        Some(Some(known)) if **known == *text => Arc::clone(known),
        Some(place) => Arc::clone(place.insert(text.into())),
        None => text.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_texts_share_their_memory_and_rivals_for_a_place_stay_themselves() {
        assert!(Arc::ptr_eq(&shared("Gateway"), &shared("Gateway")));
        for text in (0..3 * PLACES).map(|number| number.to_string()) {
            assert_eq!(*shared(&text), text);
        }
    }
}
