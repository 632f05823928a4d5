//! A worker's state for each namespace that has requests.

use std::cell::RefCell;
use std::rc::Rc;

use hashbrown::HashMap;

/// Values by namespace. A value that nothing else holds may be dropped, so deleted namespaces do not accumulate.
pub struct ByNamespace<T>(RefCell<HashMap<Box<str>, Rc<T>, foldhash::fast::RandomState>>);

impl<T> Default for ByNamespace<T> {
    fn default() -> Self {
        ByNamespace(RefCell::default())
    }
}

impl<T> ByNamespace<T> {
    /// A namespace's value. `create` is called if it has none.
    pub fn get_or_insert(&self, namespace: &str, create: impl FnOnce() -> T) -> Rc<T> {
        /// Up to this many values are kept even if unused, so that their requests allocate nothing.
        const MAX_KEPT_UNUSED: usize = 1000;

        let mut values = self.0.borrow_mut();
        if let Some(value) = values.get(namespace) {
            return Rc::clone(value);
        }

        // Clean up only when the map would otherwise grow, which spreads the cost over many insertions.
        if values.len() >= MAX_KEPT_UNUSED && values.len() == values.capacity() {
            values.retain(|_, value| Rc::strong_count(value) > 1);
        }
        Rc::clone(values.entry(namespace.into()).or_insert(Rc::new(create())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_nothing_holds_are_dropped() {
        let values = ByNamespace::default();
        let _held = values.get_or_insert("held", || 1);
        values.get_or_insert("unused", || 1);
        (0..10_000).for_each(|name: u32| drop(values.get_or_insert(&name.to_string(), || 1)));
        assert_eq!(["held", "unused"].map(|name| *values.get_or_insert(name, || 2)), [1, 2]);
    }
}
