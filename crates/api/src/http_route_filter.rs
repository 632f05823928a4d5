//! Envoy Gateway's [`HttpRouteFilter`]: the filters that routes name by `extensionRef`.

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::route_filters as rules,
    custom_response::CustomResponse,
    hostname::PreciseHostname,
    http_route::ValueMatchType,
    patterns::SINGLE_LINE,
    references::{LocalObjectRef, SecretObjectRef},
    resource::resource,
    schema::{object, open_enum},
    text::text,
};

/// The key of a Secret that holds a credential to inject.
pub const CREDENTIAL_KEY: &str = "credential";
/// The key of a ConfigMap that holds a protobuf descriptor set.
pub const DESCRIPTOR_KEY: &str = "proto-descriptor";

resource! {
    /// Filters and matches for route rules and their backends, beyond those of the Gateway API.
    pub struct HttpRouteFilter: HttpRouteFilter {
        spec: HttpRouteFilterSpec,
    }
}

object! {
    /// The spec of an HTTPRouteFilter.
    #[derive(Eq)]
    pub struct HttpRouteFilterSpec {
        /// Rewrites the host or the path.
        pub url_rewrite as "urlRewrite": Option<DynamicUrlRewrite>,
        /// Responds without a backend.
        pub direct_response as "directResponse": Option<CustomResponse>,
        /// Adds a credential to requests.
        pub credential_injection as "credentialInjection": Option<CredentialInjection>,
        /// Changes the copies that the rule's RequestMirror filters send.
        pub request_mirror as "requestMirror": Option<MirrorModifier>,
        /// Converts JSON requests to gRPC calls, and their responses back.
        pub grpc_json_transcoder as "grpcJSONTranscoder": Option<GrpcJsonTranscoder>,
        /// The failover priority of a backendRef. 0 is the highest.
        pub backend_priority as "backendPriority": Option<u32> [.range(0, 128)],
        /// Additional matches. A request must satisfy one of these, and also one of the rule's own matches.
        pub matches: Vec<FilterMatch> [.route_scope().max_items(8).min_properties(1)],
    }
}

object! {
    /// Rewrites whose result depends on the request or the endpoint.
    #[derive(Eq)]
    pub struct DynamicUrlRewrite {
        /// The new host.
        pub hostname: Option<HostRewrite>,
        /// The new path.
        pub path: Option<PathRewrite>,
        /// Whether the original host is appended to `X-Forwarded-Host`; true if absent.
        pub append_x_forwarded_host as "appendXForwardedHost": Option<bool>,
    }
}

object! {
    /// Where the new host comes from.
    #[derive(Eq)]
    pub struct HostRewrite {
        /// Which of the fields applies.
        pub rewrite_type as "type": HostRewriteType,
        /// The request header that holds the host.
        pub header: Option<Arc<str>>,
        /// The substitution that derives the host from the path.
        pub path_regex as "pathRegex": Option<HostFromPath>,
    }
    rules rules::HOST_REWRITE
}

open_enum! {
    /// The sources of a new host.
    pub enum HostRewriteType {
        /// A request header.
        Header = "Header",
        /// The hostname of the endpoint.
        Backend = "Backend",
        /// The path.
        PathRegex = "PathRegex",
    }
}

text! {
    /// A substitution that yields a host.
    pub struct HostSubstitution { min_length: 1, pattern: &SINGLE_LINE }
}

object! {
    /// Derives the host from the path.
    #[derive(Eq)]
    pub struct HostFromPath {
        /// A regular expression in RE2 syntax.
        pub pattern: Arc<str> [.min_length(1)],
        /// The replacement of each match; `\1` is the first group.
        pub substitution: HostSubstitution,
    }
    patterns |this| [&*this.pattern];
}

object! {
    /// How the path is rewritten.
    #[derive(Eq)]
    pub struct PathRewrite {
        /// Which of the fields applies.
        pub rewrite_type as "type": PathRewriteType,
        /// A substitution.
        pub replace_regex_match as "replaceRegexMatch": Option<RegexReplacement>,
    }
    rules &[&rules::REGEX_REPLACEMENT]
}

open_enum! {
    /// Ways to rewrite a path.
    pub enum PathRewriteType {
        /// By a regular expression.
        ReplaceRegexMatch = "ReplaceRegexMatch",
    }
}

object! {
    /// Replaces each match of a regular expression in the path.
    #[derive(Eq)]
    pub struct RegexReplacement {
        /// A regular expression in RE2 syntax.
        pub pattern: Arc<str> [.min_length(1)],
        /// The replacement of each match; `\1` is the first group.
        pub substitution: Arc<str>,
    }
    patterns |this| [&*this.pattern];
}

object! {
    /// Adds a credential to requests.
    #[derive(Eq)]
    pub struct CredentialInjection {
        /// The header; `Authorization` if absent.
        pub header: Option<Arc<str>>,
        /// Whether a header that the client sent is replaced.
        pub overwrite: Option<bool>,
        /// The credential.
        pub credential: InjectedCredential,
    }
}

object! {
    /// A credential to inject.
    #[derive(Eq)]
    pub struct InjectedCredential {
        /// The Secret that holds the credential, under [`CREDENTIAL_KEY`].
        pub value_ref as "valueRef": SecretObjectRef,
    }
}

object! {
    /// Changes mirrored requests.
    #[derive(Eq)]
    pub struct MirrorModifier {
        /// The host of mirrored requests.
        pub hostname: Option<MirrorHostname>,
    }
}

object! {
    /// The host of mirrored requests.
    #[derive(Eq)]
    pub struct MirrorHostname {
        /// Where the host comes from.
        pub hostname_type as "type": MirrorHostnameType,
        /// A fixed name.
        pub literal: Option<PreciseHostname>,
    }
    rules rules::MIRROR_HOSTNAME
}

open_enum! {
    /// The sources of a mirrored request's host.
    pub enum MirrorHostnameType {
        /// The DNS name of the mirror's backend.
        Backend = "Backend",
        /// A fixed name.
        Literal = "Literal",
    }
}

object! {
    /// gRPC-JSON transcoding.
    #[derive(Eq)]
    pub struct GrpcJsonTranscoder {
        /// The definitions of the services.
        pub proto_descriptor as "protoDescriptor": ProtoDescriptor,
        /// The full names of the services. If absent, all except those of imported files.
        pub services: Vec<Arc<str>> [.unique_items()],
        /// How responses are written.
        pub print_options as "printOptions": Option<JsonPrintOptions>,
        /// Whether query parameters that match no field are ignored. Otherwise the request is forwarded as it is.
        pub ignore_unknown_query_parameters as "ignoreUnknownQueryParameters": Option<bool>,
        /// Whether a gRPC error becomes a JSON body.
        pub convert_grpc_status as "convertGRPCStatus": Option<bool>,
    }
}

object! {
    /// A protobuf descriptor set.
    #[derive(Eq)]
    pub struct ProtoDescriptor {
        /// The ConfigMap that holds the descriptor set, under [`DESCRIPTOR_KEY`].
        pub value_ref as "valueRef": LocalObjectRef,
    }
    rules &[&rules::DESCRIPTOR_FROM_CONFIG_MAP]
}

object! {
    /// How a message is written as JSON.
    #[derive(Eq, Default)]
    pub struct JsonPrintOptions {
        /// Whether the JSON is indented.
        pub add_whitespace as "addWhitespace": Option<bool>,
        /// Whether fields that have their default value are written.
        pub always_print_primitive_fields as "alwaysPrintPrimitiveFields": Option<bool>,
        /// Whether fields keep their names instead of getting lowerCamelCase.
        pub preserve_proto_field_names as "preserveProtoFieldNames": Option<bool>,
    }
}

object! {
    /// Conditions on a request, all of which must hold.
    #[derive(Eq)]
    pub struct FilterMatch {
        /// Conditions on cookies.
        pub cookies: Vec<CookieMatch> [.items(1, 16)],
    }
}

object! {
    /// A condition on a cookie.
    #[derive(Eq)]
    pub struct CookieMatch {
        /// How the value is compared.
        pub match_type as "type": ValueMatchType = json!("Exact"),
        /// The name of the cookie.
        pub name: Arc<str> [.lengths(1, 256)],
        /// The value or regular expression.
        pub value: Arc<str> [.lengths(1, 4096)],
    }
    patterns |this| (this.match_type == ValueMatchType::RegularExpression).then_some(&*this.value);
}
