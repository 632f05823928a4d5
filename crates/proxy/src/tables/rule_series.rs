//! A rule's references to its metric series. They are allocated by its first request.

use once_cell::race::OnceBox;
use portcullis_model::Rule;
use portcullis_telemetry::SeriesSlot;
use smallvec::SmallVec;

/// The slots of a rule's series. Index 0 is for the requests that reach no backend, and index `n + 1` is for backend
/// `n`. A rule without traffic costs only a null pointer.
#[derive(Debug, Default)]
pub(crate) struct RuleSeries(OnceBox<SmallVec<SeriesSlot, 2>>);

impl RuleSeries {
    /// The slot of the backend with this index in [`Rule::backends`], or with `None` that of the requests that reach no
    /// backend. The result is `None` if the rule has no such backend.
    #[inline]
    pub(crate) fn slot(&self, rule: &Rule, backend: Option<u32>) -> Option<&SeriesSlot> {
        let empty_slots = || Box::new((0..=rule.backends().len()).map(|_| SeriesSlot::default()).collect());
        self.0.get_or_init(empty_slots).get(backend.map_or(0, |index| index as usize + 1))
    }
}
