//! Shares compiled expressions, such as regular expressions, by their text. Compiled expressions can be large. With
//! this module, ten thousand routes that have the same expression hold only one compiled copy.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The expressions by their text. The references are weak, so that an expression is freed with its last user.
type Entries<T> = BTreeMap<Arc<str>, Weak<InternerEntry<T>>>;

/// Every expression of one type that is in use. The lock is taken to create or drop an expression, never to match.
pub(crate) struct Interner<T: 'static>(Mutex<Entries<T>>);

/// An expression and its compiled form. Two entries are equal if their texts are.
pub(crate) struct InternerEntry<T: 'static> {
    pub(crate) text: Arc<str>,
    pub(crate) compiled: T,
    /// The interner from which the entry removes itself when it is dropped.
    interner: &'static Interner<T>,
}

impl<T> Interner<T> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Returns the expression with this text if one is in use. Otherwise compiles a new one, which is shared for as
    /// long as it is referenced.
    pub(crate) fn get_or_compile<E>(
        &'static self,
        text: &str,
        compile: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<Arc<InternerEntry<T>>, E> {
        if let Some(interned) = self.entries().get(text).and_then(Weak::upgrade) {
            return Ok(interned);
        }

        // The lock is not held while compiling, so two threads may compile the same text at once. That is harmless: each
        // gets a valid entry, and the map keeps the entry that is inserted last.
        let compiled = compile(text)?;
        let interned = Arc::new(InternerEntry { compiled, text: text.into(), interner: self });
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
        // The map's entry for this text may not be this one, because another thread may have compiled the same text
        // meanwhile. So remove the map's entry only if nobody uses it.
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
