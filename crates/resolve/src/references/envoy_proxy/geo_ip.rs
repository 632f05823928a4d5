//! The MaxMind databases of an EnvoyProxy.

use portcullis_api::ObjectKey;
use portcullis_api::envoy_proxy::geo_ip::MaxMindDatabases;
use portcullis_model::{GeoDatabase, GeoIpDatabases};

use super::ProxyConfigOf;
use crate::base::view::View;

/// Returns the paths of the GeoIP databases that a Gateway's EnvoyProxy configures. It is empty if there are none.
pub(crate) fn geo_ip_databases(view: &View<'_>, gateway: &ObjectKey) -> GeoIpDatabases {
    let Ok(Some(config)) = &*view.get(&ProxyConfigOf { gateway: gateway.clone() }) else {
        return GeoIpDatabases::new();
    };
    let max_mind = config.spec.geo_ip.as_ref().and_then(|geo_ip| geo_ip.provider.max_mind.as_ref());
    max_mind.map_or_default(paths)
}

fn paths(source: &MaxMindDatabases) -> GeoIpDatabases {
    let sources = [
        (GeoDatabase::City, &source.city),
        (GeoDatabase::Country, &source.country),
        (GeoDatabase::Asn, &source.asn),
        (GeoDatabase::Isp, &source.isp),
        (GeoDatabase::AnonymousIp, &source.anonymous_ip),
    ];
    sources
        .into_iter()
        .filter_map(|(kind, file)| Some((kind, file.as_ref()?.local.path.as_str().into())))
        .collect()
}
