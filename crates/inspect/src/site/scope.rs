//! Finds the objects of a folder of manifests that make up one *site*: a Gateway, the routes that attach to it, and their
//! policies.
//!
//! A folder can have several sites. `portcullis site` makes its changes through a `Scope`, which refuses to change an
//! object that another site uses too.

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
    /// The site's Gateway.
    pub(super) id: ObjectId,
    /// The site's name, which is the first hostname among its listeners.
    pub(super) host: String,
    /// What the user should know about the changes.
    pub(super) notes: Vec<String>,
    /// The Gateway as it was when the site was found, for use after it has been removed from the folder.
    original_gateway: Manifest,
}

/// A Gateway's hostnames in order, without repetitions.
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
    /// The site of `gateway`.
    pub(super) fn new(folder: &'f mut Folder, gateway: Manifest) -> Scope<'f> {
        let host = hosts(&gateway).first().map_or_default(|host| (*host).to_owned());
        Scope { folder, id: gateway.id.clone(), host, notes: Vec::new(), original_gateway: gateway }
    }

    /// The site whose first host is `host`.
    ///
    /// It is an error to name one of a site's other hosts. Settings apply to all hosts of a site, but a user who names
    /// another host might expect to change only that one.
    pub(super) fn find(folder: &'f mut Folder, host: &SiteHost) -> Result<Scope<'f>, FatalError> {
        let gateways: Vec<&Manifest> = folder
            .manifests_of_kind(GATEWAY)
            .filter(|gateway| hosts(gateway).contains(&host.as_str()))
            .collect();
        let gateway = match gateways.as_slice() {
            [] => return Err(unknown_site(folder, host)),
            [only] => Manifest::clone(only),
            [gateway, other, ..] => {
                return Err(other
                    .obstacle(format!("serves {host}, and so does {gateway}"))
                    .hint("join the two"));
            }
        };

        // Without its GatewayClass the site would not resolve, so the effect of a change could not be verified.
        let class = gateway.value.text("/spec/gatewayClassName").unwrap_or_default();
        if !folder.manifests_of_kind(GATEWAY_CLASS).any(|existing| existing.id.name == class) {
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

    /// The site's Gateway, with the changes so far.
    pub(super) fn gateway(&self) -> &Manifest {
        self.folder.get(&self.id).unwrap_or(&self.original_gateway)
    }

    pub(super) fn listeners(&self) -> &[Value] {
        self.gateway().value.items(LISTENERS)
    }

    /// The site's routes of all kinds.
    pub(super) fn routes(&self) -> impl Iterator<Item = &Manifest> {
        let routes = self.folder.manifests().filter(|manifest| manifest.id.kind.ends_with("Route"));
        routes.filter(|route| route.parents().any(|(parent, _)| parent == self.id))
    }

    /// Whether one of the `parentRefs` of `route` selects this listener of the site.
    pub(super) fn attaches(&self, route: &Manifest, listener: &Value) -> bool {
        route.parents().any(|(parent, reference)| {
            let matches_name =
                !reference.has("/sectionName") || reference.at("/sectionName") == listener.at("/name");
            let matches_port = !reference.has("/port") || reference.at("/port") == listener.at("/port");
            parent == self.id && matches_name && matches_port
        })
    }

    /// The listeners that serve the site's content: those with a route to an application, or with the redirect of
    /// `--redirect-to`.
    ///
    /// The other listeners only redirect to these, as from HTTP to HTTPS. They must not get the site's password, or
    /// browsers would send it in plaintext before the redirect.
    pub(super) fn serving_listeners(&self) -> impl Iterator<Item = &Value> {
        self.listeners()
            .iter()
            .filter(|listener| self.routes().any(|route| route.serves() && self.attaches(route, listener)))
    }

    /// The HTTPRoutes that attach to one of the serving listeners.
    pub(super) fn serving_routes(&self) -> Vec<Manifest> {
        let listeners: Vec<&Value> = self.serving_listeners().collect();
        self.routes()
            .filter(|route| route.id.kind == HTTP_ROUTE)
            .filter(|route| listeners.iter().any(|listener| self.attaches(route, listener)))
            .cloned()
            .collect()
    }

    /// The policies of a kind for the Gateway or its listeners.
    pub(super) fn gateway_policies(&self, kind: &str) -> Vec<Manifest> {
        self.folder.manifests_of_kind(kind).filter(|policy| policy.has_target(&self.id)).cloned().collect()
    }

    /// The policies of a kind for the site's routes or their rules.
    pub(super) fn route_policies(&self, kind: &str) -> Vec<Manifest> {
        let policies = self.folder.manifests_of_kind(kind);
        policies.filter(|policy| self.routes().any(|route| policy.has_target(&route.id))).cloned().collect()
    }

    /// Changes one of the site's routes or policies. Fails if that would change another site too.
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

    /// Whether a route or policy applies, or may apply, to anything outside this site.
    pub(super) fn is_shared(&self, object: &Manifest) -> bool {
        self.has_other_parent(object)
            || object.value.has("/spec/targetSelectors")
            || object.targets().any(|(target, _)| !self.is_exclusive(&target))
    }

    /// Whether a route attaches to anything but the site's Gateway.
    fn has_other_parent(&self, route: &Manifest) -> bool {
        route.parents().any(|(parent, _)| parent != self.id)
    }

    /// Whether `id` is the site's Gateway, or a route that attaches only to that.
    fn is_exclusive(&self, id: &ObjectId) -> bool {
        *id == self.id || self.routes().any(|route| route.id == *id && !self.has_other_parent(route))
    }

    /// The command line `portcullis site VERB HOST OPTIONS` for this site.
    pub(super) fn command(&self, verb: &str, options: &str) -> String {
        self.folder.command(&format!("{verb} {} {options}", self.host))
    }

    /// Tells the user that the site lacks a setting that was to be removed.
    pub(super) fn note_absent(&mut self, setting: &str) {
        self.notes.push(format!("{} has no {setting}", self.host));
    }
}

/// The error for a host that no site of the folder has.
fn unknown_site(folder: &Folder, host: &SiteHost) -> FatalError {
    let sites: Vec<&str> =
        folder.manifests_of_kind(GATEWAY).filter_map(|gateway| hosts(gateway).first().copied()).collect();
    let add_command = folder.command(&format!("add {host} --to PORT"));
    let hint = if sites.is_empty() {
        format!("name the folder of the sites with --dir, or add one: {add_command}")
    } else {
        format!("its sites are {}; to add one: {add_command}", sites.join(", "))
    };
    FatalError::new(format!("the folder {} has no site {host}", folder.root.display())).hint(hint)
}
