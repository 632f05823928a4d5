//! The filters and features that a native proxy (Portcullis's own, as opposed to Envoy) supports.
//!
//! A proxy may be of an older release than its controller. It announces what it supports by name, in
//! `Node.client_features` of its first request, so that the controller sends it nothing that it would misread.

use portcullis_model::{FilterKind, FilterKinds};

/// The prefix of an announced name that stands for a filter kind.
const FILTER_PREFIX: &str = "portcullis.dev/filter/";
/// The prefix of an announced name that stands for a [`ProxyFeature`].
const FEATURE_PREFIX: &str = "portcullis.dev/feature/";

/// The filters of Portcullis's first release. Proxies of that release announce nothing, so a proxy that announces no
/// filter is assumed to support these.
pub const FIRST_RELEASE_FILTERS: FilterKinds = FilterKinds::of(&[
    FilterKind::RequestHeaders,
    FilterKind::ResponseHeaders,
    FilterKind::Rewrite,
    FilterKind::Cors,
    FilterKind::Mirror,
    FilterKind::Auth,
]);

/// A part of the configuration, other than a filter kind, that the proxies of older releases cannot decode or would
/// ignore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyFeature {
    /// The settings that were added together with traffic policies and HTTPRouteFilters: variants of a cluster (the same
    /// backend with other settings), direct responses, cookie matches, an SNI for each request, and further options for
    /// client validation and telemetry.
    TrafficPolicies,
    /// A SecurityPolicy's settings for the ExternalAuth and CORS filters.
    SecurityPolicies,
    /// The rules of Ingresses: their precedence, and the TLS settings of their hosts.
    Ingresses,
    /// The peers whose PROXY header a listener trusts.
    ProxyProtocolPeers,
    /// An ExternalAuth filter that lists no response headers copies no header from the authorization service's response.
    /// Proxies without this feature copy all headers in that case.
    EmptyAuthHeaderList,
    /// CORS origins whose wildcard stands for one label.
    OriginLabels,
    /// More than one level of fallback backends.
    FallbackLevels,
    /// A separate `Host` header for mirrored requests.
    MirrorHosts,
    /// A response override's conditions on request headers.
    OverrideRequestHeaders,
    /// A listener's ordered header mutations.
    OrderedHeaderMutations,
    /// The issuer in `X-Forwarded-Client-Cert`.
    CertificateIssuer,
    /// CORS origins as regular expressions.
    OriginRegexes,
    /// JWT claims that are selected by their path in the token, and copied to headers.
    ClaimPaths,
}

/// Each feature and its announced name, which never changes. A feature that is missing here counts as unsupported by
/// every proxy.
const FEATURES: [(ProxyFeature, &str); 13] = [
    (ProxyFeature::TrafficPolicies, "trafficPolicies"),
    (ProxyFeature::SecurityPolicies, "securityPolicies"),
    (ProxyFeature::Ingresses, "ingresses"),
    (ProxyFeature::ProxyProtocolPeers, "proxyProtocolPeers"),
    (ProxyFeature::EmptyAuthHeaderList, "emptyAuthHeaderList"),
    (ProxyFeature::OriginLabels, "originLabels"),
    (ProxyFeature::FallbackLevels, "fallbackLevels"),
    (ProxyFeature::MirrorHosts, "mirrorHosts"),
    (ProxyFeature::OverrideRequestHeaders, "overrideRequestHeaders"),
    (ProxyFeature::OrderedHeaderMutations, "orderedHeaderMutations"),
    (ProxyFeature::CertificateIssuer, "certificateIssuer"),
    (ProxyFeature::OriginRegexes, "originRegexes"),
    (ProxyFeature::ClaimPaths, "claimPaths"),
];

/// The announced name of [`ProxySupport::keeps_auth_path_prefix`]. This feature and `enforces_rule_extras` are not
/// variants of [`ProxyFeature`], because that enum is part of the released API, and adding a variant would break it.
const LITERAL_AUTH_PATH_PREFIX: &str = "literalAuthPathPrefix";
/// The announced name of [`ProxySupport::enforces_rule_extras`].
const LIMIT_KEYS_AND_CLIENT_HEADERS: &str = "limitKeysAndClientHeaders";

/// The features that are inferred from a filter kind. Proxies of the second release announce their filters, but no
/// features. Such a proxy has one of these features if it has the filter that was added together with the feature.
/// Later features are always announced, so they do not belong here.
const IMPLIED_FEATURES: [(ProxyFeature, FilterKind); 2] = [
    (ProxyFeature::TrafficPolicies, FilterKind::LocalRateLimit),
    (ProxyFeature::SecurityPolicies, FilterKind::BasicAuth),
];

/// What a native proxy supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProxySupport {
    /// The filter kinds that the proxy enforces.
    pub filters: FilterKinds,
    /// One bit for each [`ProxyFeature`].
    features: u64,
    /// Whether the proxy keeps the trailing slash of an ExternalAuth filter's path prefix.
    keeps_auth_path_prefix: bool,
    /// Whether the proxy reads two later settings of a rule: rate limit keys, and the header for the client's address.
    enforces_rule_extras: bool,
}

impl ProxySupport {
    /// Support for `filters` and `features` only. The two features that are not a `ProxyFeature` start as unsupported.
    fn new(filters: FilterKinds, features: impl Iterator<Item = ProxyFeature>) -> ProxySupport {
        let mut bits = 0;
        for feature in features {
            bits |= feature_bit(feature);
        }
        ProxySupport { filters, features: bits, keeps_auth_path_prefix: false, enforces_rule_extras: false }
    }

    /// What a proxy of this release supports if it enforces `filters`. The proxy has every feature, except that a feature
    /// in `IMPLIED_FEATURES` also needs the filter that it is paired with there.
    #[must_use]
    pub fn with_filters(filters: FilterKinds) -> ProxySupport {
        let lacks_filter_for = |feature| {
            IMPLIED_FEATURES.iter().any(|&(implied, kind)| implied == feature && !filters.contains(kind))
        };
        let all_features = FEATURES.into_iter().map(|(feature, _)| feature);
        let support = ProxySupport::new(filters, all_features.filter(|feature| !lacks_filter_for(*feature)));
        ProxySupport { keeps_auth_path_prefix: true, enforces_rule_extras: true, ..support }
    }

    /// Reads the names that a proxy sent in `Node.client_features`. Unknown names, which a later release may send, are
    /// ignored.
    #[must_use]
    pub fn from_announcement(announced: &[String]) -> ProxySupport {
        let names_with_prefix = |prefix| announced.iter().filter_map(move |name| name.strip_prefix(prefix));

        let announces_filters = names_with_prefix(FILTER_PREFIX).next().is_some();
        let filters = if announces_filters {
            names_with_prefix(FILTER_PREFIX).filter_map(FilterKind::from_name).collect()
        } else {
            FIRST_RELEASE_FILTERS
        };

        let announces_features = names_with_prefix(FEATURE_PREFIX).next().is_some();
        if !announces_features {
            let implied = IMPLIED_FEATURES.into_iter().filter(|(_, kind)| filters.contains(*kind));
            return ProxySupport::new(filters, implied.map(|(feature, _)| feature));
        }

        let announces =
            |feature_name: &str| names_with_prefix(FEATURE_PREFIX).any(|name| name == feature_name);
        let features = FEATURES.into_iter().filter(|(_, name)| announces(name)).map(|(feature, _)| feature);
        ProxySupport {
            keeps_auth_path_prefix: announces(LITERAL_AUTH_PATH_PREFIX),
            enforces_rule_extras: announces(LIMIT_KEYS_AND_CLIENT_HEADERS),
            ..ProxySupport::new(filters, features)
        }
    }

    /// The names with which a proxy announces this support in `Node.client_features`.
    pub(crate) fn announcement(self) -> Vec<String> {
        let mut names: Vec<String> =
            self.filters.iter().map(|kind| format!("{FILTER_PREFIX}{kind}")).collect();

        for (feature, name) in FEATURES {
            if self.has(feature) {
                names.push(format!("{FEATURE_PREFIX}{name}"));
            }
        }
        if self.keeps_auth_path_prefix {
            names.push(format!("{FEATURE_PREFIX}{LITERAL_AUTH_PATH_PREFIX}"));
        }
        if self.enforces_rule_extras {
            names.push(format!("{FEATURE_PREFIX}{LIMIT_KEYS_AND_CLIENT_HEADERS}"));
        }
        names
    }

    /// Whether the proxy keeps the trailing slash of an ExternalAuth filter's path prefix. Proxies up to 0.4.0 drop it.
    #[doc(hidden)]
    #[must_use]
    pub const fn keeps_auth_path_prefix(self) -> bool {
        self.keeps_auth_path_prefix
    }

    /// Whether the proxy reads the keys of rate limits, and a rule's header for the client's address. Proxies up to
    /// 0.4.0 ignore both.
    #[doc(hidden)]
    #[must_use]
    pub const fn enforces_rule_extras(self) -> bool {
        self.enforces_rule_extras
    }

    /// Whether the proxy has a feature.
    #[must_use]
    pub const fn has(self, feature: ProxyFeature) -> bool {
        self.features & feature_bit(feature) != 0
    }
}

/// The bit that stands for `feature` in `ProxySupport::features`.
const fn feature_bit(feature: ProxyFeature) -> u64 {
    1 << feature as u32
}

#[cfg(test)]
mod tests {
    use super::ProxyFeature::{SecurityPolicies, TrafficPolicies};
    use super::*;

    fn second_release() -> Vec<String> {
        include_str!("../tests/announcements/fba4d0eb.txt").lines().map(str::to_owned).collect()
    }

    fn features(announced: &[String]) -> Vec<ProxyFeature> {
        let support = ProxySupport::from_announcement(announced);
        FEATURES.into_iter().map(|(feature, _)| feature).filter(|feature| support.has(*feature)).collect()
    }

    /// That is commit 6d70b6d, whose controller reads no announcement either.
    #[test]
    fn a_proxy_of_the_first_release_announces_nothing_and_has_no_features() {
        assert_eq!(ProxySupport::from_announcement(&[]).filters, FIRST_RELEASE_FILTERS);
        assert_eq!(features(&[]), []);
    }

    #[test]
    fn a_proxy_of_the_second_release_has_the_features_that_its_filters_imply() {
        let filters = ProxySupport::from_announcement(&second_release()).filters;
        assert_eq!(filters, FilterKinds::of(&FilterKind::VARIANTS[..26]));
        assert_eq!(features(&second_release()), [TrafficPolicies, SecurityPolicies]);
    }

    /// That controller ignores the other names.
    #[test]
    fn the_announcement_has_every_name_that_a_controller_of_the_second_release_reads() {
        let announced = ProxySupport::with_filters(FilterKinds::ALL).announcement();
        let (known, ignored): (Vec<_>, Vec<_>) =
            announced.into_iter().partition(|name| second_release().contains(name));
        assert_eq!(known, second_release());
        assert_eq!(
            ignored,
            [
                "portcullis.dev/filter/bodyLimit",
                "portcullis.dev/filter/clientRateLimit",
                "portcullis.dev/filter/addressFilter",
                "portcullis.dev/filter/forwardAuth",
                "portcullis.dev/filter/proxyHeaders",
                "portcullis.dev/filter/directives",
                "portcullis.dev/filter/errorPages",
                "portcullis.dev/filter/clientCertificate",
                "portcullis.dev/filter/clientConcurrencyLimit",
                "portcullis.dev/filter/endpointPicker",
                "portcullis.dev/filter/grpcJsonTranscoder",
                "portcullis.dev/feature/trafficPolicies",
                "portcullis.dev/feature/securityPolicies",
                "portcullis.dev/feature/ingresses",
                "portcullis.dev/feature/proxyProtocolPeers",
                "portcullis.dev/feature/emptyAuthHeaderList",
                "portcullis.dev/feature/originLabels",
                "portcullis.dev/feature/fallbackLevels",
                "portcullis.dev/feature/mirrorHosts",
                "portcullis.dev/feature/overrideRequestHeaders",
                "portcullis.dev/feature/orderedHeaderMutations",
                "portcullis.dev/feature/certificateIssuer",
                "portcullis.dev/feature/originRegexes",
                "portcullis.dev/feature/claimPaths",
                "portcullis.dev/feature/literalAuthPathPrefix",
                "portcullis.dev/feature/limitKeysAndClientHeaders",
            ]
        );
    }

    #[test]
    fn a_controller_reads_all_that_a_proxy_of_its_release_announces() {
        let support = ProxySupport::with_filters(FilterKinds::ALL);
        assert_eq!(ProxySupport::from_announcement(&support.announcement()), support);
    }

    #[test]
    fn a_proxy_that_names_features_has_only_the_known_ones_that_it_names() {
        let mut announced = second_release();
        announced.extend(["securityPolicies", "later"].map(|name| format!("{FEATURE_PREFIX}{name}")));
        assert_eq!(features(&announced), [SecurityPolicies]);
    }
}
