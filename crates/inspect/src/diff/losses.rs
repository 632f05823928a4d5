//! The protections that requests lose, for a command that must lose none.

use portcullis_model::Origin;

use super::{Diff, Group};

/// A protection that a sample no longer has, or only in a weaker form.
pub(crate) struct Loss<'d> {
    /// The name of its category.
    pub(crate) category: &'static str,
    pub(crate) url: &'d str,
    pub(crate) new_route: Option<&'d Origin>,
}

impl Diff {
    pub(crate) fn losses(&self) -> impl Iterator<Item = Loss<'_>> {
        self.changes.iter().flat_map(|change| {
            let difference = &change.difference;
            let categories = difference.lost_protections.iter().chain(&difference.weakened_protections);
            categories.flat_map(|category| {
                change.requests.iter().map(|requests| Loss {
                    category,
                    url: &requests.sample.url,
                    new_route: requests.routes.new.as_ref(),
                })
            })
        })
    }

    /// A URL for each new way to a backend that bypasses its protections.
    pub(crate) fn exposures(&self) -> impl Iterator<Item = &str> {
        let changes = self.changes.iter().filter(|change| {
            change.group != Group::LostProtection && change.difference.is_in(Group::ExposedBackend)
        });
        changes.filter_map(|change| Some(change.requests.first()?.sample.url.as_str()))
    }
}
