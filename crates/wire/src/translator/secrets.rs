//! On the controller: encodes the certificates and CA bundles that listeners and clusters use.
//!
//! Each is one resource, however many listeners and clusters use it. So the index tracks these *users*, and removes a
//! secret's resource when its last user is gone.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem;
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{CaSet, Cluster, ClusterKey, Listener, ListenerId, Trust};

use crate::body::{Reference, Secret, SecretBody};
use crate::cbor;

/// The secrets of the last model that are in use.
#[derive(Default)]
pub(super) struct SecretIndex {
    by_name: HashMap<Reference, IndexedSecret>,
    /// The names whose users have changed since the last update.
    stale: BTreeSet<Reference>,
}

#[derive(Default)]
struct IndexedSecret {
    /// Each user's copy of the secret with this name. Only one can be sent, so if the copies differ, the copy of the last
    /// user in sort order wins.
    users: BTreeMap<Arc<SecretUser>, Secret>,
    /// The secret that the snapshot has, so that an unchanged one is not encoded again.
    encoded: Option<Secret>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SecretUser {
    Listener(ListenerId),
    Cluster(ClusterKey),
}

impl SecretIndex {
    /// Records the secrets that a listener used and now uses.
    pub(super) fn replace_listener(
        &mut self,
        id: &ListenerId,
        old: Option<&Listener>,
        new: Option<&Listener>,
    ) {
        let secrets = [old, new].map(|listener| listener.map_or_default(listener_secrets));
        self.replace(SecretUser::Listener(id.clone()), secrets);
    }

    /// Records the secrets that a cluster used and now uses.
    pub(super) fn replace_cluster(&mut self, key: &ClusterKey, old: Option<&Cluster>, new: Option<&Cluster>) {
        let secrets = [old, new].map(|cluster| cluster.map_or_default(cluster_secrets));
        self.replace(SecretUser::Cluster(key.clone()), secrets);
    }

    fn replace(&mut self, user: SecretUser, [old, new]: [Vec<Secret>; 2]) {
        if old == new {
            return;
        }

        let user = Arc::new(user);
        for secret in old {
            self.mark_stale(&secret).users.remove(&user);
        }
        for secret in new {
            self.mark_stale(&secret).users.insert(Arc::clone(&user), secret);
        }
    }

    /// Marks the name of a secret as stale, and returns its entry for the caller to change.
    fn mark_stale(&mut self, secret: &Secret) -> &mut IndexedSecret {
        let name = secret.name();
        self.stale.insert(Arc::clone(&name));
        self.by_name.entry(name).or_default()
    }

    /// Encodes or removes the secrets whose users have changed.
    pub(super) fn update(&mut self, snapshot: &mut Snapshot) {
        for name in mem::take(&mut self.stale) {
            let Some(indexed) = self.by_name.get_mut(&name) else { continue };
            match indexed.users.values().next_back() {
                Some(secret) if indexed.encoded.as_ref() == Some(secret) => {}
                Some(secret) => {
                    snapshot.insert(ResourceType::NativeSecret, encode(name, secret));
                    indexed.encoded = Some(secret.clone());
                }
                None => {
                    snapshot.remove(ResourceType::NativeSecret, &name);
                    self.by_name.remove(&name);
                }
            }
        }
    }
}

/// The certificates that a listener presents to backends and clients, and the CA bundles that verify its clients.
fn listener_secrets(listener: &Listener) -> Vec<Secret> {
    let mut secrets: Vec<Secret> =
        listener.client_certificate.iter().cloned().map(Secret::Certificate).collect();
    let Some(server) = listener.protocol.tls() else { return secrets };

    secrets.extend(server.all_certificates().cloned().map(Secret::Certificate));
    if let Some(validation) = &server.clients {
        secrets.extend(bundles(&validation.authorities));
    }
    for (_host, validation) in server.host_validations() {
        secrets.extend(bundles(&validation.authorities));
    }
    secrets
}

/// The client certificate that a cluster presents, and the CA bundles that verify its endpoints.
fn cluster_secrets(cluster: &Cluster) -> Vec<Secret> {
    let Some(tls) = &cluster.tls else { return Vec::new() };
    let mut secrets: Vec<Secret> = tls.identity.iter().cloned().map(Secret::Certificate).collect();
    if let Trust::Given(set) = &tls.trust {
        secrets.extend(bundles(set));
    }
    secrets
}

fn bundles(set: &CaSet) -> impl Iterator<Item = Secret> {
    set.bundles().iter().cloned().map(Secret::Authorities)
}

fn encode(name: Reference, secret: &Secret) -> Arc<Resource> {
    let body = match secret {
        // This is `None` for a key whose encoding the wire format lacks. Proxies cannot decode that body.
        Secret::Certificate(certificate) => SecretBody::certificate(certificate),
        Secret::Authorities(bundle) => Some(SecretBody::authorities(bundle)),
    };
    cbor::resource(ResourceType::NativeSecret, name, &body, vec![secret.origin().clone()])
}
