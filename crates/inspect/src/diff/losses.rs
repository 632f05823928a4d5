//! Lists where a `Diff` weakens security. A command that generates manifests uses this to verify that its output
//! protects requests (by authentication, IP restrictions and the like) as well as its input did.

use portcullis_model::Origin;

use super::{Diff, Group};

/// A protection that a traced request no longer has to pass, or only in a weaker form.
pub(crate) struct Loss<'d> {
    /// The name of the protection's category.
    pub(crate) category: &'static str,
    pub(crate) url: &'d str,
    /// The route that gets the request in the new configuration.
    pub(crate) new_route: Option<&'d Origin>,
}

impl Diff {
    /// One loss for each lost or weakened category of each change, and for each of that change's samples.
    pub(crate) fn losses(&self) -> impl Iterator<Item = Loss<'_>> {
        let mut losses = Vec::new();
        for change in &self.changes {
            let difference = &change.difference;
            for category in difference.lost_protections.iter().chain(&difference.weakened_protections) {
                for requests in &change.requests {
                    losses.push(Loss {
                        category,
                        url: &requests.sample.url,
                        new_route: requests.routes.new.as_ref(),
                    });
                }
            }
        }
        losses.into_iter()
    }

    /// A URL for each new way to a backend that bypasses the backend's protections. Changes that lose a protection are
    /// left out, because `losses` lists those.
    pub(crate) fn exposures(&self) -> impl Iterator<Item = &str> {
        let changes = self.changes.iter().filter(|change| {
            change.group != Group::LostProtection && change.difference.is_in(Group::ExposedBackend)
        });
        changes.filter_map(|change| Some(change.requests.first()?.sample.url.as_str()))
    }
}
