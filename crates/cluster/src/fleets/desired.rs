//! Computes which fleets should exist, and which Kubernetes objects each of them should have.
//!
//! A *fleet* is a set of proxy pods with its Deployment, Service and so on. Normally each Gateway is the *owner* of its own fleet.
//! If a GatewayClass *merges* its Gateways (`mergeGateways` in its EnvoyProxy), they share one fleet, which the class owns.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use portcullis_api::envoy_proxy::EnvoyProxySpec;
use portcullis_api::gateway::{Gateway, GatewayAddress};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_fleet::cluster::{Fleet, FleetDefaults, PodInputs, Port, Transport, generate};
use portcullis_store::{Bucket, Store};

use super::DesiredFleet;
use crate::addresses::is_ours;

/// The merged result of the EnvoyProxies that apply to a Gateway.
#[derive(Clone, Debug, PartialEq)]
pub enum EffectiveEnvoyProxy {
    /// The effective settings, if there are any.
    By(Option<Arc<EnvoyProxySpec>>),
    /// The EnvoyProxies are unusable for this reason. The running fleet is left as it is.
    Unusable(Arc<str>),
}

/// The inputs from which the desired fleets are computed.
#[expect(missing_debug_implementations, reason = "it holds functions")]
pub struct FleetInputs<'a> {
    /// The store, fully synced.
    pub store: &'a Store,
    /// The `controllerName`s of our classes.
    pub controllers: &'a [Arc<str>],
    /// Whether a ListenerSet is accepted. Only the ports of accepted ones are opened.
    pub accepted: &'a dyn Fn(&ObjectKey) -> bool,
    /// Returns the owner of a Gateway's fleet (the Gateway, or its class if that merges Gateways) and its settings.
    pub governed: &'a dyn Fn(&ObjectKey) -> Option<(ObjectKey, EffectiveEnvoyProxy)>,
    /// The namespace for fleets owned by a GatewayClass: the controller's own.
    pub namespace: &'a str,
}

/// How the desired fleets are made from their [`FleetInputs`].
#[expect(missing_debug_implementations, reason = "it holds functions")]
pub struct FleetOptions<'a> {
    pod_inputs: &'a dyn Fn(&Fleet) -> PodInputs,
    http3_ports: &'a dyn Fn(&ObjectKey) -> Vec<u16>,
    defaults: FleetDefaults,
}

impl<'a> FleetOptions<'a> {
    /// `pod_inputs` returns what the pods of a fleet need from the controller.
    #[must_use]
    pub fn new(pod_inputs: &'a dyn Fn(&Fleet) -> PodInputs) -> FleetOptions<'a> {
        FleetOptions { pod_inputs, http3_ports: &|_| Vec::new(), defaults: FleetDefaults::default() }
    }

    /// `http3_ports` returns the ports of a Gateway or ListenerSet on which a policy asks for HTTP/3. They are opened for
    /// UDP too.
    #[must_use]
    pub fn http3_ports(self, http3_ports: &'a dyn Fn(&ObjectKey) -> Vec<u16>) -> FleetOptions<'a> {
        FleetOptions { http3_ports, ..self }
    }

    /// Sets the defaults for the settings that a fleet's EnvoyProxy leaves unset.
    #[must_use]
    pub fn defaults(self, defaults: FleetDefaults) -> FleetOptions<'a> {
        FleetOptions { defaults, ..self }
    }
}

impl FleetInputs<'_> {
    /// The desired state of each fleet, by its owner.
    #[must_use]
    pub fn desired_fleets(&self, options: &FleetOptions<'_>) -> BTreeMap<ObjectKey, DesiredFleet> {
        let FleetOptions { pod_inputs, http3_ports, ref defaults } = *options;

        let mut left_as_is: BTreeMap<ObjectKey, DesiredFleet> = BTreeMap::new();
        let mut fleets: BTreeMap<ObjectKey, Fleet> = BTreeMap::new();

        for object in self.store.list(Kind::Gateway) {
            let Object::Gateway(gateway) = object else { continue };
            if !is_ours(self.store, gateway, self.controllers) {
                continue;
            }

            // `governed` returns the owner of the Gateway's fleet and the EnvoyProxy settings that apply to it.
            let Some((owner, envoy_proxy)) = (self.governed)(&object.key()) else { continue };
            let Some(uid) = self.uid(&owner) else { continue };
            match envoy_proxy {
                EffectiveEnvoyProxy::Unusable(why) => {
                    // The EnvoyProxy also says whether the class merges its Gateways, so we do not know that either. If the class
                    // has a shared fleet, that fleet must be kept too.
                    let class =
                        ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.as_str());
                    if let Some(class_uid) = self.uid(&class) {
                        left_as_is
                            .insert(class, DesiredFleet::Stay { uid: class_uid, why: Arc::clone(&why) });
                    }
                    left_as_is.insert(owner, DesiredFleet::Stay { uid, why });
                }
                EffectiveEnvoyProxy::By(settings) => {
                    let fleet = fleets
                        .entry(owner.clone())
                        .or_insert_with(|| self.fleet(owner, uid, gateway, settings));
                    let ports =
                        declared_ports(self.store, &object.key(), gateway, self.accepted, http3_ports);
                    fleet.ports.extend(ports);
                }
            }
        }

        // An owner can be in both maps, if only some Gateways of a class have an unusable EnvoyProxy. Then the computed fleet wins.
        let mut desired: BTreeMap<ObjectKey, DesiredFleet> = BTreeMap::new();
        for (owner, fleet) in fleets {
            desired.insert(owner, desired_fleet(&fleet, &pod_inputs(&fleet), defaults));
        }
        for (owner, fleet_left_as_is) in left_as_is {
            desired.entry(owner).or_insert(fleet_left_as_is);
        }
        desired
    }

    /// The fleet of `owner`, without ports. `gateway` is the owner itself, or the first Gateway of a merged fleet.
    fn fleet(
        &self,
        owner: ObjectKey,
        uid: Arc<str>,
        gateway: &Gateway,
        settings: Option<Arc<EnvoyProxySpec>>,
    ) -> Fleet {
        let is_merged = owner.kind == Kind::GatewayClass;

        // One Gateway's `infrastructure` and addresses must not apply to a fleet that several Gateways share.
        let infrastructure = if is_merged { None } else { gateway.spec.infrastructure.as_ref() };
        let addresses: &[GatewayAddress] = if is_merged { &[] } else { &gateway.spec.addresses };

        Fleet {
            uid,
            class: gateway.spec.gateway_class_name.shared(),
            namespace: if is_merged { self.namespace.into() } else { Arc::clone(&owner.namespace) },
            labels: infrastructure.map_or_default(|infrastructure| to_strings(&infrastructure.labels)),
            annotations: infrastructure
                .map_or_default(|infrastructure| to_strings(&infrastructure.annotations)),
            addresses: addresses.iter().filter_map(GatewayAddress::ip).collect(),
            ports: BTreeSet::new(),
            settings,
            owner,
        }
    }

    fn uid(&self, owner: &ObjectKey) -> Option<Arc<str>> {
        self.store.get(owner)?.metadata().uid.as_deref().map(Arc::from)
    }
}

/// The ports that a Gateway and its accepted ListenerSets listen on.
pub(crate) fn declared_ports(
    store: &Store,
    key: &ObjectKey,
    gateway: &Gateway,
    accepted: &dyn Fn(&ObjectKey) -> bool,
    http3_ports: &dyn Fn(&ObjectKey) -> Vec<u16>,
) -> BTreeSet<Port> {
    let udp = |number: u16| Port { number, transport: Transport::Udp };
    let mut ports: BTreeSet<Port> = gateway.spec.listeners.iter().flat_map(Port::of).collect();
    ports.extend(http3_ports(key).into_iter().map(udp));

    for object in store.bucket(&Bucket::attached(Kind::ListenerSet, key.clone())) {
        if let Object::ListenerSet(listener_set) = object
            && accepted(&object.key())
        {
            ports.extend(listener_set.spec.listeners.iter().flat_map(Port::of));
            ports.extend(http3_ports(&object.key()).into_iter().map(udp));
        }
    }
    ports
}

/// The objects of a fleet, or the reason to leave it as it is if its settings are invalid.
fn desired_fleet(fleet: &Fleet, pod_inputs: &PodInputs, defaults: &FleetDefaults) -> DesiredFleet {
    let uid = Arc::clone(&fleet.uid);
    match generate(fleet, pod_inputs, defaults).manifests {
        Ok(manifests) => DesiredFleet::Objects { uid, manifests: manifests.into() },
        Err(problems) => {
            let messages: Vec<String> = problems.iter().map(ToString::to_string).collect();
            DesiredFleet::Stay { uid, why: format!("EnvoyProxy: {}", messages.join("; ")).into() }
        }
    }
}

fn to_strings<K: Display, V: Display>(map: &BTreeMap<K, V>) -> BTreeMap<String, String> {
    map.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}
