//! Judges what clients observe by invariants 2 and 3, and keeps the violations of all five and a timeline.

use std::{
    collections::BTreeMap,
    fmt::{self, Display},
    time::{SystemTime, UNIX_EPOCH},
};

use super::world::{Edit, NEW_ROUTES, OLD_ROUTES, Outcome, Place, REQUIRING, Service, Target, World};

/// The invariants, in the order of this test's documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Invariant {
    ObjectsAreKept = 1,
    PoliciesHold,
    NoRequestIsLost,
    AllConverges,
    RequestsAreWithinBudget,
}

/// The first violation of an invariant by one subject.
#[derive(Clone, Debug)]
pub(super) struct Violation {
    pub(super) invariant: Invariant,
    subject: String,
    what: String,
}

impl Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "invariant {} ({:?}): {}: {}",
            self.invariant as u8, self.invariant, self.subject, self.what
        )
    }
}

/// How far a client can rely on something, such as a route or its policy, at one place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Promise {
    /// It has not been observed since it was last edited. A proxy may take any time to get it.
    #[default]
    Pending,
    /// It has been observed, and must stay.
    Observed,
    /// It was deleted. Even if it is written again, a proxy may have the deletion still ahead.
    Deleted,
}

impl Promise {
    fn observe(&mut self) {
        if *self == Self::Pending {
            *self = Self::Observed;
        }
    }
}

#[derive(Debug, Default)]
struct History {
    service: Promise,
    policy: Promise,
    /// Whether the route was created while the policies are known not to be current.
    must_wait: bool,
    last: Option<Outcome>,
}

/// The verdict so far on one schedule.
#[derive(Debug)]
pub(super) struct Judge {
    world: World,
    histories: BTreeMap<Target, History>,
    /// Whether every controller knows that its policies are not current.
    are_policies_stale: bool,
    pub(super) violations: Vec<Violation>,
    pub(super) timeline: Vec<String>,
}

impl Judge {
    /// A judge for proxies that are serving this world.
    pub(super) fn new(world: &World) -> Self {
        let histories = Target::all().map(|target| (target, History::default())).collect();
        let mut judge = Self {
            world: world.clone(),
            histories,
            are_policies_stale: false,
            violations: Vec::new(),
            timeline: Vec::new(),
        };
        for target in Target::all() {
            judge.observe(target, world.expected(target), None);
        }
        judge.timeline.clear();
        judge
    }

    /// Announces a change. It must precede the write, whose effect a client can observe before the write returns.
    pub(super) fn expect(&mut self, world: &World) {
        for (&target, history) in &mut self.histories {
            let before = self.world.expected(target);
            let after = world.expected(target);
            if (before.is_served() && !after.is_served())
                || (before == Outcome::Blocked && after == Outcome::NotFound)
            {
                history.service = Promise::Deleted;
            } else if before != after && history.service == Promise::Observed {
                history.service = Promise::Pending;
            }
            if self.world.policies.contains(target.route) && !world.policies.contains(target.route) {
                history.policy = Promise::Deleted;
                // A proxy that gets the deletion late then blocks the route.
                if target.route == REQUIRING {
                    history.service = Promise::Deleted;
                }
            }
            let is_new = before == Outcome::NotFound && history.service != Promise::Deleted;
            history.must_wait |= is_new && after.is_served() && self.are_policies_stale;
        }
        self.world = world.clone();
    }

    pub(super) fn set_policies_stale(&mut self, are_stale: bool) {
        self.are_policies_stale = are_stale;
        self.histories.values_mut().for_each(|history| history.must_wait = false);
    }

    /// Whether a target is worth a request: it is not if it has never been served or blocked.
    pub(super) fn has_existed(&self, target: Target) -> bool {
        target.route == REQUIRING
            || self.world.expected(target).is_served()
            || self.histories[&target].service == Promise::Deleted
    }

    /// Judges an outcome. `controller` is the one to which the proxy last connected.
    pub(super) fn observe(&mut self, target: Target, outcome: Outcome, controller: Option<usize>) {
        let source = controller.map_or_default(|index| format!(" from controller {index}"));
        let history = &self.histories[&target];
        let violation = match &outcome {
            Outcome::Open(_) if target.route == REQUIRING => {
                Some((Invariant::PoliciesHold, "it requires authentication"))
            }
            Outcome::Open(_) if history.policy == Promise::Observed => {
                Some((Invariant::PoliciesHold, "it has lost its policy"))
            }
            _ if outcome.is_served() && history.must_wait => {
                Some((Invariant::PoliciesHold, "it is new, and the policies cannot be read"))
            }
            _ if !outcome.is_served() && history.service == Promise::Observed => {
                Some((Invariant::NoRequestIsLost, "it was served, and has not been edited"))
            }
            _ => None,
        };
        if history.last.as_ref() != Some(&outcome) {
            self.note(format_args!("  {target} is {outcome:?}{source}"));
        }
        if let Some((invariant, why)) = violation {
            self.violate(invariant, &target.to_string(), &format!("{outcome:?}{source}, but {why}"));
        }

        let history = self.histories.get_mut(&target).unwrap();
        if matches!(outcome, Outcome::Protected(_)) && self.world.policies.contains(target.route) {
            history.policy.observe();
        }
        if outcome.is_served() && outcome == self.world.expected(target) {
            history.service.observe();
        }
        history.last = Some(outcome);
    }

    pub(super) fn violate(&mut self, invariant: Invariant, subject: &str, what: &str) {
        if self.violations.iter().any(|known| known.invariant == invariant && known.subject == subject) {
            return;
        }
        let violation = Violation { invariant, subject: subject.to_owned(), what: what.to_owned() };
        self.note(format_args!("VIOLATION of {violation}"));
        self.violations.push(violation);
    }

    pub(super) fn has_violated(&self, invariant: Invariant) -> bool {
        self.violations.iter().any(|violation| violation.invariant == invariant)
    }

    /// Adds a line to the timeline, with the time of day in UTC, as the logs have it.
    pub(super) fn note(&mut self, event: impl Display) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let [hour, minute, second] = [now.as_secs() / 3600 % 24, now.as_secs() / 60 % 60, now.as_secs() % 60];
        self.timeline.push(format!("{hour:02}:{minute:02}:{second:02}.{:03} {event}", now.subsec_millis()));
    }
}

#[test]
fn a_proxy_may_lag_but_not_go_back() {
    enum Event {
        Write(Edit),
        See(Outcome),
        Stale(bool),
    }
    use Event::{See, Stale, Write};
    use Invariant::{NoRequestIsLost, PoliciesHold};
    use Outcome::{NotFound, Open, Protected};
    let [guarded, open, _] = OLD_ROUTES;
    let new = NEW_ROUTES[0];
    let create = |route| Write(Edit::SetRoute(route, Service::Fixed));
    let protect = |route| Write(Edit::AddPolicy(route));
    let cases = [
        (guarded, vec![See(Open(0))], Some(PoliciesHold)),
        (
            REQUIRING,
            vec![create(REQUIRING), See(Outcome::Blocked), protect(REQUIRING), See(Protected(0))],
            None,
        ),
        (REQUIRING, vec![create(REQUIRING), See(Open(0))], Some(PoliciesHold)),
        (open, vec![See(NotFound)], Some(NoRequestIsLost)),
        (open, vec![protect(open), See(Open(0)), See(Protected(0))], None),
        (open, vec![protect(open), See(Protected(0)), See(Open(0))], Some(PoliciesHold)),
        (
            guarded,
            vec![Write(Edit::DeletePolicy(guarded)), protect(guarded), See(Protected(0)), See(Open(0))],
            None,
        ),
        (open, vec![Write(Edit::DeleteRoute(open)), create(open), See(Open(0)), See(NotFound)], None),
        (new, vec![create(new), See(NotFound), See(Open(0)), See(NotFound)], Some(NoRequestIsLost)),
        (new, vec![Stale(true), create(new), See(Open(0))], Some(PoliciesHold)),
        (new, vec![Stale(true), create(new), See(NotFound), Stale(false), See(Open(0))], None),
    ];
    for (index, (route, events, expected)) in cases.into_iter().enumerate() {
        let mut world = World::default();
        let mut judge = Judge::new(&world);
        for event in events {
            match event {
                Write(edit) => {
                    world.edit(edit);
                    judge.expect(&world);
                }
                See(outcome) => {
                    judge.observe(Target { place: Place::Pod(0), route, port: 80 }, outcome, None);
                }
                Stale(are_stale) => judge.set_policies_stale(are_stale),
            }
        }
        let found: Vec<Invariant> = judge.violations.iter().map(|violation| violation.invariant).collect();
        assert_eq!(found, expected.as_slice(), "case {index}");
    }
}
