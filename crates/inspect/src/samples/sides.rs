//! Helper types for `diff`, which does nearly everything twice: for the old configuration and for the new one. Each is
//! called a *side*.

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Side {
    Old,
    New,
}

impl Side {
    pub(crate) fn other(self) -> Side {
        if self == Side::Old { Side::New } else { Side::Old }
    }
}

/// One value for each configuration.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Both<T> {
    pub(crate) old: T,
    pub(crate) new: T,
}

impl<T> Both<T> {
    pub(crate) fn map<'s, U>(&'s self, mut function: impl FnMut(&'s T) -> U) -> Both<U> {
        Both { old: function(&self.old), new: function(&self.new) }
    }

    pub(crate) fn map_with_side<'s, U>(&'s self, mut function: impl FnMut(Side, &'s T) -> U) -> Both<U> {
        Both { old: function(Side::Old, &self.old), new: function(Side::New, &self.new) }
    }

    pub(crate) fn get_mut(&mut self, side: Side) -> &mut T {
        if side == Side::Old { &mut self.old } else { &mut self.new }
    }

    pub(crate) fn sides(&self) -> [(Side, &T); 2] {
        [(Side::Old, &self.old), (Side::New, &self.new)]
    }

    pub(crate) fn get(&self, side: Side) -> &T {
        if side == Side::Old { &self.old } else { &self.new }
    }
}

impl<T: Clone> Both<T> {
    pub(crate) fn same(value: T) -> Both<T> {
        Both { old: value.clone(), new: value }
    }
}

impl<T: Copy> Both<Option<T>> {
    /// `None` unless each side has a value.
    pub(crate) fn both(&self) -> Option<Both<T>> {
        Some(Both { old: self.old?, new: self.new? })
    }
}
