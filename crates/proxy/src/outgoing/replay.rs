//! The replay buffer: a request body that is kept so that a retry can send it again. It also holds a body that a filter has
//! asked to buffer.
//!
//! Its memory is counted twice: against a `Budget` for buffered bodies, and in the `Account` of the request's route.

use std::rc::Rc;

use bytes::Bytes;
use portcullis_http1::Fields;

use crate::budget::{Budget, Reservation};
use crate::overload::{Account, Priority};

/// A request body from its start, kept as long as the request may be retried and the body fits the limit.
pub(super) struct ReplayBuffer {
    /// Whether arriving bytes are kept.
    enabled: bool,
    /// Whether every part of the body so far has been kept.
    complete: bool,
    data: Vec<Bytes>,
    trailers: Fields,
    reservation: Reservation,
    /// The account of the request's route.
    account: Option<Rc<Account>>,
    /// [`Priority::Required`] if a filter needs the body, and not only a retry.
    priority: Priority,
    /// The budget that was given to `new`. It is parked here while `use_budget` has replaced it.
    default_budget: Option<Rc<Budget>>,
    /// The default limit per request, in bytes.
    default_limit: usize,
    /// The limit for this request, in bytes.
    request_limit: usize,
}

impl ReplayBuffer {
    pub(super) fn new(budget: &Rc<Budget>, default_limit: usize) -> ReplayBuffer {
        ReplayBuffer {
            enabled: false,
            complete: true,
            data: Vec::new(),
            trailers: Fields::new(),
            reservation: Reservation::new(budget),
            account: None,
            priority: Priority::Optional,
            default_budget: None,
            default_limit,
            request_limit: default_limit,
        }
    }

    /// Prepares for the next request, whose body is not kept by default.
    pub(super) fn reset(&mut self) {
        self.forget();
        self.enabled = false;
        self.complete = true;
        self.request_limit = self.default_limit;
        self.priority = Priority::Optional;
    }

    /// Charges the body's memory to this account. It takes effect with the first part that is kept, so it comes too late if
    /// some of the body is kept already.
    pub(super) fn charge_to(&mut self, account: &Rc<Account>) {
        self.account = Some(Rc::clone(account));
    }

    /// Counts the body against another budget, unless some of it is already kept.
    pub(super) fn use_budget(&mut self, budget: &Rc<Budget>) {
        if self.reservation.reserved() == 0 {
            self.default_budget.get_or_insert_with(|| Rc::clone(self.reservation.budget()));
            self.reservation = Reservation::new(budget);
        }
    }

    /// Undoes [`Self::use_budget`] and [`Self::charge_to`], after a reset.
    pub(super) fn use_default_budget(&mut self) {
        if self.account.take().is_some() {
            self.reservation.charge_to(None);
        }
        if let Some(budget) = self.default_budget.take() {
            self.reservation = Reservation::new(&budget);
        }
    }

    /// Keeps the body from now on.
    pub(super) fn enable(&mut self) {
        self.enabled = true;
    }

    /// Keeps the body from now on for a filter that needs it, up to this many bytes.
    pub(super) fn enable_up_to(&mut self, bytes: usize) {
        self.enabled = true;
        self.request_limit = bytes;
        self.priority = Priority::Required;
    }

    /// How many more bytes could be kept.
    pub(super) fn remaining_capacity(&self) -> usize {
        self.request_limit.saturating_sub(self.reservation.reserved()).min(self.reservation.available())
    }

    /// Whether the body is being kept.
    pub(super) fn is_replayable(&self) -> bool {
        self.enabled && self.complete
    }

    /// Keeps the next part of the body. If it does not fit, the whole body is dropped, because a part is of no use.
    pub(super) fn push(&mut self, data: Bytes) {
        if data.is_empty() {
            return;
        }
        if !self.enabled {
            // Bytes that pass before the buffer is enabled would be missing from a replay.
            self.complete = false;
            return;
        }

        let is_within_limit = self.reservation.reserved() + data.len() <= self.request_limit;
        if self.complete && is_within_limit && self.reserve(data.len()) {
            self.data.push(data);
        } else {
            self.forget();
        }
    }

    /// Reserves memory for more of the body. The first reservation also attaches the route's account.
    fn reserve(&mut self, bytes: usize) -> bool {
        if self.reservation.reserved() == 0
            && let Some(account) = &self.account
        {
            account.charge_body(&mut self.reservation, self.priority);
        }
        self.reservation.grow(bytes)
    }

    pub(super) fn end(&mut self, trailers: &Fields) {
        if self.is_replayable() {
            self.trailers.clone_from(trailers);
        }
    }

    /// Drops the body, which will not or cannot be replayed.
    #[inline]
    pub(super) fn forget(&mut self) {
        self.complete = false;
        if !self.data.is_empty() || !self.trailers.is_empty() {
            self.discard();
        }
    }

    #[inline(never)]
    fn discard(&mut self) {
        self.data = Vec::new();
        self.trailers.clear();
        self.reservation.shrink(self.reservation.reserved());
    }

    /// The body so far and its trailers. `None` unless all of it has been kept.
    pub(super) fn body(&self) -> Option<(&[Bytes], &Fields)> {
        self.is_replayable().then_some((&*self.data, &self.trailers))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(buffer: &ReplayBuffer) -> Option<Vec<u8>> {
        buffer.body().map(|(data, _)| data.concat())
    }

    #[test]
    fn a_body_is_kept_only_while_it_fits() {
        let mut buffer = ReplayBuffer::new(&Budget::new(100), 6);
        buffer.enable();
        buffer.push(Bytes::from_static(b"abc"));
        buffer.push(Bytes::from_static(b"def"));
        assert_eq!(body(&buffer), Some(b"abcdef".to_vec()));
        buffer.push(Bytes::from_static(b"g"));
        assert_eq!(body(&buffer), None);
        buffer.push(Bytes::from_static(b"h"));
        assert_eq!(body(&buffer), None, "a partial body cannot be replayed");
    }

    #[test]
    fn all_requests_together_keep_no_more_than_the_budget() {
        let budget = Budget::new(5);
        let (mut one, mut other) = (ReplayBuffer::new(&budget, 5), ReplayBuffer::new(&budget, 5));
        for buffer in [&mut one, &mut other] {
            buffer.enable();
            buffer.push(Bytes::from_static(b"abc"));
        }
        assert_eq!((body(&one), body(&other)), (Some(b"abc".to_vec()), None));
        one.reset();
        other.reset();
        other.enable();
        other.push(Bytes::from_static(b"abcde"));
        assert_eq!(body(&other), Some(b"abcde".to_vec()));
    }
}
