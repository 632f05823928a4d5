//! The wire format of a cluster, as a controller sends it to native proxies.
//!
//! A listener may have default TLS settings for backends, which fill in what a cluster's own settings leave open.
//! Current proxies apply those defaults themselves, but proxies of the first release do not. So a cluster's TLS options
//! are sent twice if the defaults change them: once with the defaults applied, and once without.

use std::sync::Arc;

use portcullis_model::{
    Alpn, BackendTlsDefaults, Cluster, ClusterKey, InheritedTls, Locality, Origin, SubjectName, TlsOptions,
    TrafficPolicy, Trust, UpstreamName, UpstreamTls,
};
use serde::{Deserialize, Serialize};

use super::Reference;
use super::tls_options::TlsOptionsBody;
use crate::names;

/// A cluster. Its endpoints are a separate resource, whose name follows from `key`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterBody {
    pub(crate) key: ClusterKey,
    pub(crate) tls: Option<UpstreamTlsBody>,
    /// The cluster's traffic policy. Proxies of the first release ignore this field.
    #[serde(default = "TrafficPolicy::shared_default", skip_serializing_if = "TrafficPolicy::is_default")]
    pub(crate) policy: Arc<TrafficPolicy>,
    /// Whether the cluster is a forward proxy, which has no endpoints and connects to the host of each request.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_dynamic_resolver: bool,
    /// Where the proxy itself runs. Proxies of the first release ignore this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) proxy_locality: Option<Arc<Locality>>,
}

/// How a proxy makes TLS connections to a cluster's backends.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UpstreamTlsBody {
    pub(crate) origin: Origin,
    pub(crate) server_name: UpstreamName,
    pub(crate) names: Vec<SubjectName>,
    pub(crate) trust: TrustBody,
    /// The TLS options. Here and in `alpn`, the listeners' defaults are already applied, because proxies of the first
    /// release do not apply them.
    options: TlsOptionsBody,
    alpn: Option<Vec<Alpn>>,
    /// `options` and `alpn` before the listeners' defaults were applied, if that changed them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    own: Option<(TlsOptionsBody, Option<Vec<Alpn>>)>,
    /// Which of the options the cluster leaves to the listeners' defaults.
    #[serde(default)]
    pub(crate) inherits: InheritedTls,
    /// The client certificate that is presented to backends.
    pub(crate) identity: Option<Reference>,
}

/// The distinct TLS defaults of a model's listeners, with `None` for listeners that have no defaults. The listeners
/// that one proxy serves normally all have the same.
pub(crate) type ListenerDefaults = Vec<Option<Arc<BackendTlsDefaults>>>;

/// The CAs that the backend's certificate is verified against.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum TrustBody {
    System,
    Given(Vec<Reference>),
    Unchecked,
}

impl ClusterBody {
    pub(crate) fn from_model(cluster: &Cluster, defaults: &ListenerDefaults) -> ClusterBody {
        ClusterBody {
            key: cluster.key.clone(),
            policy: Arc::clone(&cluster.policy),
            is_dynamic_resolver: cluster.is_dynamic_resolver,
            proxy_locality: cluster.proxy_locality.clone(),
            tls: cluster.tls.as_deref().map(|tls| UpstreamTlsBody::from_model(tls, defaults)),
        }
    }
}

impl UpstreamTlsBody {
    /// The options and ALPN protocols before a listener's defaults are applied.
    pub(crate) fn without_defaults(&self) -> (TlsOptions, Option<Vec<Alpn>>) {
        match &self.own {
            Some((options, alpn)) => (options.to_model(), alpn.clone()),
            None => (self.options.to_model(), self.alpn.clone()),
        }
    }

    fn from_model(tls: &UpstreamTls, defaults: &ListenerDefaults) -> UpstreamTlsBody {
        let (options, alpn) = with_all_defaults(tls, defaults);
        let defaults_change_nothing = options == tls.options && alpn == tls.alpn;
        let own = if defaults_change_nothing {
            None
        } else {
            Some((TlsOptionsBody::from_model(&tls.options), tls.alpn.clone()))
        };
        let trust = match &tls.trust {
            Trust::System => TrustBody::System,
            Trust::Given(set) => TrustBody::Given(set.origins().map(names::authorities).collect()),
            Trust::Unchecked => TrustBody::Unchecked,
        };

        UpstreamTlsBody {
            origin: tls.origin.clone(),
            server_name: tls.server_name.clone(),
            names: tls.names.clone(),
            trust,
            options: TlsOptionsBody::from_model(&options),
            alpn,
            own,
            inherits: tls.inherits,
            identity: tls.identity.as_ref().map(|identity| names::certificate(identity.origin())),
        }
    }
}

/// Returns the options and ALPN protocols of `tls` with the listeners' defaults applied. One cluster serves all
/// listeners, so if their defaults differ, the result has the strictest options and the first list of protocols.
fn with_all_defaults(tls: &UpstreamTls, all_defaults: &ListenerDefaults) -> (TlsOptions, Option<Vec<Alpn>>) {
    let mut per_listener = all_defaults.iter().map(|defaults| tls.with_defaults(defaults.as_deref()));
    let Some(UpstreamTls { mut options, mut alpn, .. }) = per_listener.next() else {
        return (tls.options.clone(), tls.alpn.clone());
    };
    for applied in per_listener {
        options = strictest(options, &applied.options);
        alpn = alpn.or(applied.alpn);
    }
    (options, alpn)
}

/// Returns the options that both arguments allow. If a list ends up empty, handshakes fail. If the two ranges of
/// versions do not overlap, the result allows one version only: the higher of the two minimums.
fn strictest(mut one: TlsOptions, other: &TlsOptions) -> TlsOptions {
    one.min_version = one.min_version.max(other.min_version);
    one.max_version = one.max_version.min(other.max_version).max(one.min_version);
    one.cipher_suites.retain(|suite| other.cipher_suites.contains(suite));
    one.curves.retain(|curve| other.curves.contains(curve));
    one.signature_schemes.retain(|scheme| other.signature_schemes.contains(scheme));
    one
}
