//! The versions of a rule in one route table. Policies may give a rule different settings on each listener.

use std::sync::Arc;

use portcullis_model::{ListenerId, Rule};

/// A rule as each listener has it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RuleVersions(Vec<(ListenerId, Arc<Rule>)>);

impl RuleVersions {
    pub(super) fn push(&mut self, listener: &ListenerId, rule: &Arc<Rule>) {
        self.0.push((listener.clone(), Arc::clone(rule)));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Rule>> {
        self.0.iter().map(|(_, rule)| rule)
    }

    /// Each version with its listener.
    pub(crate) fn by_listener(&self) -> impl Iterator<Item = (&ListenerId, &Arc<Rule>)> {
        self.0.iter().map(|(listener, rule)| (listener, rule))
    }

    /// The version for a listener. A listener that has no version of its own gets the first one. `None` if there are no
    /// versions.
    pub(crate) fn for_listener(&self, listener: &ListenerId) -> Option<&Arc<Rule>> {
        let (_, rule) = self.0.iter().find(|(owner, _)| owner == listener).or(self.0.first())?;
        Some(rule)
    }

    /// Replaces each version by the result of `replace`, and leaves out those for which that is `None`.
    pub(crate) fn filter_map(&self, replace: impl Fn(&Rule) -> Option<Rule>) -> RuleVersions {
        let replaced = self
            .by_listener()
            .filter_map(|(listener, rule)| Some((listener.clone(), Arc::new(replace(rule)?))));
        RuleVersions(replaced.collect())
    }
}
