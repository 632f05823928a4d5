//! What governs a Gateway, and what of it has an effect.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use portcullis_api::envoy_proxy::{EnvoyProxySpec, IpFamily, MergeType};
use portcullis_api::references::SecretObjectRef;
use portcullis_api::{Object, ObjectKey};
use portcullis_model::{AccessLog, BackendTlsDefaults, ClusterKey, RouteOrder, Tuning};

use super::parameters::of_gateway;
use super::{access_logs, tuning, upstream_tls};
use crate::gateway_classes::Class;
use crate::memo::Query;
use crate::view::View;

/// The EnvoyProxy that governs a Gateway: its own over that of its class. Nothing if neither has one that can be used.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Effective {
    pub(crate) gateway: ObjectKey,
}

/// What governs a Gateway.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Governing {
    /// The more specific one of those that it is made of.
    pub(crate) proxy: ObjectKey,
    /// The other one, if two make one.
    below: Option<ObjectKey>,
    pub(crate) spec: EnvoyProxySpec,
}

impl Governing {
    /// Whether an EnvoyProxy is one of those that it is made of.
    pub(crate) fn is_made_of(&self, proxy: &ObjectKey) -> bool {
        self.proxy == *proxy || self.below.as_ref() == Some(proxy)
    }
}

impl Query for Effective {
    /// Or why the two do not make one.
    type Value = Result<Option<Arc<Governing>>, String>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        let Some(gateway) = view.gateway(&self.gateway) else { return Ok(None) };
        let class = view.get(&Class { name: gateway.spec.gateway_class_name.shared() });
        let Some(class) = class.as_ref() else { return Ok(None) };
        let read = |proxy: Option<&ObjectKey>| {
            let proxy = proxy?.clone();
            let spec = view.envoy_proxy(&proxy)?.spec.clone();
            Some(Governing { proxy, below: None, spec })
        };
        let last_good = || {
            let proxy = view.last_good_parameters(&class.name)?;
            let key = Object::EnvoyProxy(Arc::clone(proxy)).key();
            Some(Governing { proxy: key, below: None, spec: proxy.spec.clone() })
        };
        let of_class = if class.refused { last_good() } else { read(class.parameters.as_ref()) };
        let own = of_gateway(view, &self.gateway, &gateway, class.foreign).proxy;
        let own = read(own.as_ref().filter(|_| !class.merges));
        match (of_class, own) {
            (Some(class), Some(own)) => match class.spec.under(&own.spec) {
                Ok(spec) => {
                    let merges = !matches!(own.spec.merge_type, None | Some(MergeType::Replace));
                    let below = merges.then_some(class.proxy);
                    Ok(Some(Arc::new(Governing { proxy: own.proxy, below, spec })))
                }
                Err(found) => {
                    let found: Vec<String> =
                        found.iter().map(|found| format!("{}: {}", found.path, found.message)).collect();
                    Err(format!("{} over {}: {}", own.proxy, class.proxy, found.join("; ")))
                }
            },
            (class, own) => Ok(own.or(class).map(Arc::new)),
        }
    }
}

/// What of it has an effect.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SettingsOf {
    pub(crate) gateway: ObjectKey,
}

/// What an EnvoyProxy asks for, or what holds without one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    /// How rules are tried.
    pub(crate) route_order: RouteOrder,
    /// Which default addresses the Gateway is bound to; all if it is not said.
    ip_family: Option<IpFamily>,
    /// The certificate for backends that ask for one, and the EnvoyProxy that names it.
    pub(crate) client_certificate: Option<(ObjectKey, SecretObjectRef)>,
    /// Its defaults for TLS to backends.
    pub(crate) backend_tls: Option<Arc<BackendTlsDefaults>>,
    /// What is logged of its requests, connections and flows.
    pub(crate) access_logs: Arc<[AccessLog]>,
    /// What proxies do beside serving.
    pub(crate) tuning: Arc<Tuning>,
}

impl Query for SettingsOf {
    type Value = Settings;

    fn compute(&self, view: &View<'_>) -> Settings {
        let governing = view.get(&Effective { gateway: self.gateway.clone() });
        let Ok(Some(governing)) = governing.as_ref() else { return Settings::default() };
        let spec = &governing.spec;
        let certificate = spec.backend_tls.as_ref().and_then(|tls| tls.client_certificate_ref.clone());
        Settings {
            route_order: match spec.preserve_route_order {
                Some(true) => RouteOrder::AsWritten,
                _ => RouteOrder::BySpecificity,
            },
            ip_family: spec.ip_family.clone(),
            backend_tls: upstream_tls::defaults(spec, &view.engine().capabilities),
            access_logs: access_logs::of(view, governing),
            tuning: tuning::of(view, &self.gateway, governing),
            client_certificate: certificate.map(|reference| (governing.proxy.clone(), reference)),
        }
    }
}

impl Settings {
    /// The clusters that telemetry goes to.
    pub(crate) fn collectors(&self) -> impl Iterator<Item = &ClusterKey> {
        self.tuning.collectors(&self.access_logs)
    }

    /// What engines in a network of their own bind.
    ///
    /// Source: `EnvoyProxySpec.ipFamily` field documentation: IPv4 only, unless it says otherwise.
    pub(crate) fn wildcards(&self) -> Vec<IpAddr> {
        let (four, six) = (IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED));
        match &self.ip_family {
            Some(IpFamily::DualStack) => vec![four, six],
            Some(IpFamily::Ipv6) => vec![six],
            Some(IpFamily::Ipv4 | IpFamily::Other(_)) | None => vec![four],
        }
    }

    /// Whether a Gateway that asks for no address is bound to this one.
    pub(crate) fn admits(&self, address: &IpAddr) -> bool {
        match &self.ip_family {
            Some(IpFamily::Ipv4) => address.is_ipv4(),
            Some(IpFamily::Ipv6) => address.is_ipv6(),
            Some(IpFamily::DualStack | IpFamily::Other(_)) | None => true,
        }
    }
}
