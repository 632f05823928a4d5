//! Rules that allow or deny requests by who sends them and what they ask for.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::security as rules,
    client_traffic_policy::client_ip::CidrText,
    http_route::{HttpMethod, PathMatchType},
    patterns::{COUNTRY_CODE, LETTERS_DIGITS_HYPHENS},
    schema::{RequiredField, object, open_enum},
    text::text,
};

object! {
    /// Rules that allow or deny requests.
    #[derive(Eq)]
    pub struct Authorization {
        /// The first rule that matches decides.
        pub rules: Vec<AuthorizationRule>,
        /// The action if none matches; `Deny` if absent.
        pub default_action as "defaultAction": Option<AuthorizationAction>,
    }
}

object! {
    /// A rule. It matches if all of `operation`, `principal` and `cel` that are set match.
    #[derive(Eq)]
    pub struct AuthorizationRule {
        /// The rule's name.
        pub name: Option<Arc<str>> [.lengths(1, 253)],
        /// What happens to a request that matches.
        pub action: AuthorizationAction,
        /// What the request asks for.
        pub operation: Option<Operation>,
        /// Who sends the request.
        pub principal: Option<Principal>,
        /// A CEL expression over Envoy's request attributes.
        pub cel: Option<Arc<str>> [.sensitive().lengths(1, 4096)],
    }

    // Only an expression that calls `matches` can have regular expressions, so no other one is indexed.
    conditions |this| this.cel.as_deref().filter(|text| text.contains("matches"));
    rules &[&rules::PRINCIPAL_OR_CEL]
}

open_enum! {
    /// What happens to a request.
    pub enum AuthorizationAction {
        /// The request passes.
        Allow = "Allow",
        /// The request gets 403.
        Deny = "Deny",
    }
}

object! {
    /// What a request asks for.
    #[derive(Eq)]
    pub struct Operation {
        /// Any one of these methods.
        pub methods: Vec<HttpMethod> [.items(1, 16)],
        /// A match of the request's path.
        pub path: Option<PathMatch>,
    }
    rules &[&rules::SOME_OPERATION]
}

object! {
    /// A match of the request path.
    #[derive(Eq)]
    pub struct PathMatch {
        /// How the path is compared.
        pub match_type as "type": PathMatchType = json!("PathPrefix"),
        /// The path, prefix or regular expression.
        pub value: Arc<str> [.max_length(1024)] = json!("/"),
        /// Whether the result is inverted.
        pub invert: Option<bool> = json!(false),
    }
    patterns |this| (this.match_type == PathMatchType::RegularExpression).then_some(&*this.value);
}

object! {
    /// Who sends a request. All fields that are set must match.
    #[derive(Eq)]
    pub struct Principal {
        /// The client's address is in any one of these.
        pub client_cidrs as "clientCIDRs": Vec<CidrText> [.min_items(1)],
        /// A match of the client's verified token.
        pub jwt: Option<JwtPrincipal>,
        /// All of these headers match.
        pub headers: Vec<AuthorizationHeaderMatch> [.items(1, 256)],
        /// The client's address is in any one of these locations.
        pub client_ip_geo_locations as "clientIPGeoLocations": Vec<ClientIpGeoLocation> [.min_items(1)],
    }
    rules &[&rules::SOME_PRINCIPAL]
}

object! {
    /// A match of a request header.
    #[derive(Eq)]
    pub struct AuthorizationHeaderMatch {
        /// The name of the header.
        pub name: Arc<str> [.lengths(1, 256)],
        /// The header's value must be one of these.
        pub values: Vec<Arc<str>> [.sensitive().items(1, 256)] = RequiredField,
    }
}

object! {
    /// A match of a verified token.
    #[derive(Eq)]
    pub struct JwtPrincipal {
        /// The name of the JWT provider that verified the token.
        pub provider: Arc<str> [.lengths(1, 253)],
        /// All of these claims match.
        pub claims: Vec<JwtClaim> [.items(1, 16)],
        /// The token must have all of these scopes.
        pub scopes: Vec<Arc<str>> [.items(1, 16).lengths(1, 253)],
    }
    rules &[&rules::CLAIMS_OR_SCOPES]
}

object! {
    /// A match of a claim.
    #[derive(Eq)]
    pub struct JwtClaim {
        /// The name of the claim. Dots separate the names of nested claims.
        pub name: Arc<str> [.lengths(1, 253)],
        /// The type of the claim.
        pub value_type as "valueType": Option<JwtClaimValueType> = json!("String"),
        /// The claim must be, or contain, one of these.
        pub values: Vec<Arc<str>> [.items(1, 128)] = RequiredField,
    }
}

open_enum! {
    /// The type of a claim.
    pub enum JwtClaimValueType {
        /// A string.
        String = "String",
        /// A list of strings.
        StringArray = "StringArray",
    }
}

object! {
    /// What GeoIP databases say about an address. All fields that are set must match.
    #[derive(Eq)]
    pub struct ClientIpGeoLocation {
        /// The country of the address.
        pub country: Option<CountryCode>,
        /// The region within the country.
        pub region: Option<RegionCode>,
        /// The city of the address.
        pub city: Option<Arc<str>> [.lengths(1, 128)],
        /// The autonomous system number of the address.
        pub asn: Option<u32> [.min(1)],
        /// The internet service provider of the address.
        pub isp: Option<Arc<str>> [.lengths(1, 256)],
        /// Whether the address belongs to a network that hides its users.
        pub anonymous: Option<AnonymousMatch>,
    }
    rules &[&rules::SOME_LOCATION]
}

text! {
    /// An ISO 3166-1 alpha-2 code, in either case.
    pub struct CountryCode { min_length: 2, max_length: 2, pattern: &COUNTRY_CODE }
}

text! {
    /// The subdivision part of an ISO 3166-2 code.
    pub struct RegionCode { min_length: 1, max_length: 16, pattern: &LETTERS_DIGITS_HYPHENS }
}

object! {
    /// Whether an address belongs to an anonymizing network.
    #[derive(Eq)]
    pub struct AnonymousMatch {
        /// Whether the address belongs to any anonymizing network.
        pub is_anonymous as "isAnonymous": Option<bool>,
        /// Whether the address belongs to a VPN.
        pub is_vpn as "isVPN": Option<bool>,
        /// Whether the address belongs to a hosting provider.
        pub is_hosting as "isHosting": Option<bool>,
        /// Whether the address belongs to a Tor exit node.
        pub is_tor as "isTor": Option<bool>,
        /// Whether the address belongs to a public proxy.
        pub is_proxy as "isProxy": Option<bool>,
    }
    rules &[&rules::SOME_ANONYMITY]
}
