//! Lists the requests that a `Diff` found to be served differently. Commands that generate manifests use this to check
//! that their output behaves like their input.

use std::fmt;

use portcullis_model::Origin;

use super::{Diff, Group, Sample};

/// The groups in which a request is less protected, or no longer works.
const HARMFUL_GROUPS: [Group; 4] =
    [Group::LostProtection, Group::Outage, Group::ExposedBackend, Group::Removed];

/// A sample request that the new configuration serves differently from the old one.
pub(crate) struct ChangedRequest<'d> {
    sample: &'d Sample,
    /// Describes the harm, if the request is less protected or no longer works.
    pub(crate) harm: Option<String>,
    pub(crate) old_route: Option<&'d Origin>,
    pub(crate) new_route: Option<&'d Origin>,
}

impl Diff {
    /// One sample of each set of requests that changes, the most serious first.
    pub(crate) fn changed_requests(&self) -> impl Iterator<Item = ChangedRequest<'_>> {
        self.changes.iter().flat_map(|change| {
            let is_harmful = HARMFUL_GROUPS.into_iter().any(|group| change.difference.is_in(group));
            change.requests.iter().map(move |requests| ChangedRequest {
                sample: &requests.sample,
                harm: is_harmful.then(|| change.difference.heading()),
                old_route: requests.routes.old.as_ref(),
                new_route: requests.routes.new.as_ref(),
            })
        })
    }

    /// The routes that were too costly to examine completely, and so may have lost a protection. Each is formatted as
    /// its [`Origin`] is displayed.
    pub(crate) fn undecided_protections(&self) -> impl Iterator<Item = &str> {
        self.may_change.iter().filter(|rule| rule.is_protected).map(|rule| rule.source.object.as_str())
    }
}

impl ChangedRequest<'_> {
    /// The host of the sample's URL, without the port.
    pub(crate) fn host(&self) -> &str {
        let url = self.sample.url.as_str();
        let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
        rest.split_once([':', '/']).map_or(rest, |(host, _)| host)
    }

    pub(crate) fn has_repeated_slash(&self) -> bool {
        self.sample.url.split_once("://").is_some_and(|(_, rest)| rest.contains("//"))
    }
}

impl fmt::Display for ChangedRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.sample.method {
            Some(method) => write!(f, "{method} {}", self.sample.url),
            None => f.write_str(&self.sample.url),
        }
    }
}
