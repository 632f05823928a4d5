//! What the specs of all routes have in common.

use std::borrow::Cow;

use portcullis_api::ObjectKey;
use portcullis_api::hostname::Hostname;
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::references::ParentRef;
use portcullis_model::HostPattern;

use super::default_gateways::with_default_gateways;
use crate::base::view::View;

/// The fields that routes of every kind have.
#[derive(Clone, Copy)]
pub(crate) struct CommonRouteSpec<'a> {
    pub(crate) metadata: &'a ObjectMeta,
    pub(crate) parent_refs: &'a [ParentRef],
    pub(crate) uses_default_gateways: bool,
    /// Empty for kinds without hostnames.
    hostnames: &'a [Hostname],
}

impl<'a> CommonRouteSpec<'a> {
    /// `None` if the object does not exist or is not a route.
    pub(crate) fn read(view: &View<'a>, key: &ObjectKey) -> Option<CommonRouteSpec<'a>> {
        let object = view.object(key)?;
        let parent_refs = object.route_parents()?;
        let hostnames = object.route_hostnames();
        Some(CommonRouteSpec {
            metadata: object.metadata(),
            parent_refs,
            uses_default_gateways: object.uses_default_gateways(),
            hostnames,
        })
    }

    /// The route's parentRefs, followed by one for each default Gateway that it uses.
    pub(crate) fn all_parents(&self, view: &View<'_>, key: &ObjectKey) -> Cow<'a, [ParentRef]> {
        if self.uses_default_gateways {
            with_default_gateways(view, key, self.parent_refs).into()
        } else {
            self.parent_refs.into()
        }
    }

    /// The hostnames as they are written, each with its index.
    pub(crate) fn written_hostnames(&self) -> impl Iterator<Item = (usize, &'a Hostname)> {
        self.hostnames.iter().enumerate()
    }

    /// The route's distinct hostnames. A route without any matches every host.
    pub(crate) fn hostnames(&self) -> Vec<HostPattern> {
        let mut hostnames: Vec<HostPattern> = Vec::with_capacity(self.hostnames.len());
        for hostname in self.hostnames {
            let pattern = HostPattern::parse(hostname.as_str());
            if !hostnames.contains(&pattern) {
                hostnames.push(pattern);
            }
        }
        if hostnames.is_empty() { vec![HostPattern::Any] } else { hostnames }
    }
}
