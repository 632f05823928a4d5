//! Which objects of a folder make up a site: a Gateway, the routes that attach to it, and their policies.

use portcullis_controller_core::FatalError;
use serde_json::Value;

use super::fields::Fields;
use super::folder::Folder;
use super::manifest::{GATEWAY, GATEWAY_CLASS, HTTP_ROUTE, Manifest, ObjectId};
use crate::init::SiteHost;

pub(super) const LISTENERS: &str = "/spec/listeners";

/// A site, and the folder in which it is read and changed.
pub(super) struct Scope<'f> {
    pub(super) folder: &'f mut Folder,
    pub(super) id: ObjectId,
    /// The hostname of its first listener that has one.
    pub(super) host: String,
    /// What the user should know about the changes.
    pub(super) notes: Vec<String>,
    /// The Gateway when the site was found.
    found: Manifest,
}

/// A Gateway's hostnames in order, once each.
pub(super) fn hosts(gateway: &Manifest) -> Vec<&str> {
    let mut hosts = Vec::new();
    for host in gateway.value.items(LISTENERS).iter().filter_map(|listener| listener.text("/hostname")) {
        if !hosts.contains(&host) {
            hosts.push(host);
        }
    }
    hosts
}

impl<'f> Scope<'f> {
    pub(super) fn new(folder: &'f mut Folder, gateway: Manifest) -> Scope<'f> {
        let host = hosts(&gateway).first().map(|host| (*host).to_owned()).unwrap_or_default();
        Scope { folder, id: gateway.id.clone(), host, notes: Vec::new(), found: gateway }
    }

    /// The site whose first host this is. Under another of its hosts, a user might expect to change only that one.
    pub(super) fn find(folder: &'f mut Folder, host: &SiteHost) -> Result<Scope<'f>, FatalError> {
        let mut gateways =
            folder.manifests_of_kind(GATEWAY).filter(|it| hosts(it).contains(&host.as_str())).cloned();
        let Some(gateway) = gateways.next() else { return Err(unknown_site(folder, host)) };
        if let Some(other) = gateways.next() {
            return Err(other.obstacle(format!("serves {host}, and so does {gateway}")).hint("join the two"));
        }
        drop(gateways);
        // Without its class nothing is served, and so nothing could be verified.
        let class = gateway.value.text("/spec/gatewayClassName").unwrap_or_default();
        if !folder.manifests_of_kind(GATEWAY_CLASS).any(|it| it.id.name == class) {
            return Err(gateway
                .obstacle(format!("needs the GatewayClass {class}, which the folder lacks"))
                .hint("name the whole folder that `portcullis run` serves, with --dir"));
        }
        let site = Scope::new(folder, gateway);
        if site.host != host.as_str() {
            return Err(FatalError::new(format!("{host} is a further host of the site {}", site.host))
                .hint(format!("name {}; its settings apply to all its hosts", site.host)));
        }
        Ok(site)
    }

    pub(super) fn gateway(&self) -> &Manifest {
        self.folder.get(&self.id).unwrap_or(&self.found)
    }

    pub(super) fn listeners(&self) -> &[Value] {
        self.gateway().value.items(LISTENERS)
    }

    /// Its routes of all kinds.
    pub(super) fn routes(&self) -> impl Iterator<Item = &Manifest> {
        let routes = self.folder.manifests().filter(|manifest| manifest.id.kind.ends_with("Route"));
        routes.filter(|route| route.parents().any(|(parent, _)| parent == self.id))
    }

    pub(super) fn attaches(&self, route: &Manifest, listener: &Value) -> bool {
        route.parents().any(|(parent, reference)| {
            let fits = |own: &str, its: &str| !reference.has(own) || reference.at(own) == listener.at(its);
            parent == self.id && fits("/sectionName", "/name") && fits("/port", "/port")
        })
    }

    /// The listeners that serve the site. The others only redirect to those, and must not ask for a password in plaintext first.
    pub(super) fn serving_listeners(&self) -> impl Iterator<Item = &Value> {
        let is_serving =
            |listener: &&Value| self.routes().any(|it| it.serves() && self.attaches(it, listener));
        self.listeners().iter().filter(is_serving)
    }

    /// The HTTPRoutes of those listeners.
    pub(super) fn serving_routes(&self) -> Vec<Manifest> {
        let listeners: Vec<&Value> = self.serving_listeners().collect();
        let is_serving = |route: &&Manifest| listeners.iter().any(|listener| self.attaches(route, listener));
        self.routes().filter(|route| route.id.kind == HTTP_ROUTE).filter(is_serving).cloned().collect()
    }

    /// The policies of a kind for the Gateway or its listeners.
    pub(super) fn gateway_policies(&self, kind: &str) -> Vec<Manifest> {
        self.folder.manifests_of_kind(kind).filter(|policy| policy.has_target(&self.id)).cloned().collect()
    }

    /// The policies of a kind for its routes or their rules.
    pub(super) fn route_policies(&self, kind: &str) -> Vec<Manifest> {
        let is_of_route = |policy: &&Manifest| self.routes().any(|route| policy.has_target(&route.id));
        self.folder.manifests_of_kind(kind).filter(is_of_route).cloned().collect()
    }

    /// Changes one of its routes or policies, unless that would change another site too.
    pub(super) fn update(
        &mut self,
        id: &ObjectId,
        change: impl FnOnce(&mut Value),
    ) -> Result<(), FatalError> {
        let Some(object) = self.folder.get(id) else { return Ok(()) };
        let mut value = object.value.clone();
        change(&mut value);
        if value != object.value && self.is_shared(object) {
            return Err(object
                .obstacle(format!("applies to more than {}", self.host))
                .hint("give each site a copy of its own"));
        }
        self.folder.update(id, |old| *old = value)
    }

    pub(super) fn is_shared(&self, object: &Manifest) -> bool {
        let has_other_parent = |object: &Manifest| object.parents().any(|(parent, _)| parent != self.id);
        let is_own =
            |id: &ObjectId| *id == self.id || self.routes().any(|it| it.id == *id && !has_other_parent(it));
        has_other_parent(object)
            || object.value.has("/spec/targetSelectors")
            || object.targets().any(|(target, _)| !is_own(&target))
    }

    /// The command line `portcullis site VERB HOST OPTIONS` for this site.
    pub(super) fn command(&self, verb: &str, options: &str) -> String {
        self.folder.command(&format!("{verb} {} {options}", self.host))
    }

    pub(super) fn note_absent(&mut self, setting: &str) {
        self.notes.push(format!("{} has no {setting}", self.host));
    }
}

fn unknown_site(folder: &Folder, host: &SiteHost) -> FatalError {
    let sites: Vec<&str> =
        folder.manifests_of_kind(GATEWAY).filter_map(|it| hosts(it).first().copied()).collect();
    let add = folder.command(&format!("add {host} --to PORT"));
    let hint = if sites.is_empty() {
        format!("name the folder of the sites with --dir, or add one: {add}")
    } else {
        format!("its sites are {}; to add one: {add}", sites.join(", "))
    };
    FatalError::new(format!("the folder {} has no site {host}", folder.root.display())).hint(hint)
}
