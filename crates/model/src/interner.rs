//! Compiled expressions, shared by their text: ten thousand routes with the same one hold one automaton.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

type Entries<T> = BTreeMap<Arc<str>, Weak<InternerEntry<T>>>;

/// Every expression of one type that is in use. Locked when one is compiled or dropped, never to match.
pub(crate) struct Interner<T: 'static>(Mutex<Entries<T>>);

/// An expression and its compiled form. Two are equal if their text is.
pub(crate) struct InternerEntry<T: 'static> {
    pub(crate) text: Arc<str>,
    pub(crate) compiled: T,
    interner: &'static Interner<T>,
}

impl<T> Interner<T> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// The expression that is in use, or else a new one, which is shared for as long as it is referenced.
    pub(crate) fn get_or_compile<E>(
        &'static self,
        text: &str,
        compile: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<Arc<InternerEntry<T>>, E> {
        if let Some(interned) = self.entries().get(text).and_then(Weak::upgrade) {
            return Ok(interned);
        }
        let interned =
            Arc::new(InternerEntry { compiled: compile(text)?, text: text.into(), interner: self });
        self.entries().insert(Arc::clone(&interned.text), Arc::downgrade(&interned));
        Ok(interned)
    }

    fn entries(&self) -> MutexGuard<'_, Entries<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Drop for InternerEntry<T> {
    fn drop(&mut self) {
        let mut entries = self.interner.entries();
        // Another thread may have compiled the same text meanwhile.
        if entries.get(&self.text).is_some_and(|entry| entry.strong_count() == 0) {
            entries.remove(&self.text);
        }
    }
}

impl<T> PartialEq for InternerEntry<T> {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl<T> Eq for InternerEntry<T> {}

impl<T> fmt::Debug for InternerEntry<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_expressions_are_shared_until_the_last_is_dropped() {
        static NUMBERS: Interner<u8> = Interner::new();
        let [one, other] = ["7"; 2].map(|text| NUMBERS.get_or_compile(text, str::parse).unwrap());
        assert!(Arc::ptr_eq(&one, &other));
        drop(one);
        assert_eq!(NUMBERS.entries().len(), 1);
        drop(other);
        assert_eq!(NUMBERS.entries().len(), 0);
    }
}
