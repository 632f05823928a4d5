//! Everything that a crate exported in release 0.1.0. This module fails to compile if a move or a rename leaves no
//! alias behind.
#![allow(deprecated, unused_imports, reason = "the imports are the check")]

mod api {
    use portcullis_api::{
        Admitted, Constraint, Diagnostic, FieldPath, InvalidText, Kind, Object, ObjectKey, Position,
        ReadError, Resource, Rule, Severity, admit, admit_stored, constraints, k8s_openapi,
    };
}

mod api_admission {
    use portcullis_api::admission::{Admitted, admit, admit_stored};
}

mod api_admission_rules {
    use portcullis_api::admission::rules::all;
}

mod api_cluster_settings_load_balancer {
    use portcullis_api::cluster_settings::load_balancer::Named;
}

mod api_core_shapes {
    use portcullis_api::core_shapes::Embedded;
}

mod api_diagnostic {
    use portcullis_api::diagnostic::{Diagnostic, Document, Position, Rule, Severity};
}

mod api_duration {
    use portcullis_api::duration::{Duration, InvalidDuration};
}

mod api_envoy_proxy_telemetry_metrics {
    use portcullis_api::envoy_proxy::telemetry::metrics::NoSettings;
}

mod api_field_path {
    use portcullis_api::field_path::{FieldPath, Step};
}

mod api_gateway {
    use portcullis_api::gateway::CLUSTER_ROUTABILITY;
}

mod api_kind {
    use portcullis_api::kind::{ENVOY_GATEWAY, GATEWAY_API};
}

mod api_label_selector {
    use portcullis_api::label_selector::InvalidSelector;
}

mod api_listener {
    use portcullis_api::listener::MAX_LISTENERS;
}

mod api_names {
    use portcullis_api::names::{KeyParts, ObjectKey};
}

mod api_port {
    use portcullis_api::port::PortNumber;
}

mod api_quantity {
    use portcullis_api::quantity::{ByteQuantity, IntOrText};
}

mod api_recent {
    use portcullis_api::recent::shared;
}

mod api_route {
    use portcullis_api::route::{
        MAX_BACKENDS, MAX_FILTERS, MAX_HOSTNAMES, MAX_MATCHES, MAX_PARENTS, MAX_RULES,
    };
}

mod api_secret {
    use portcullis_api::secret::{Secret, SecretBytes};
}

mod api_spelling {
    use portcullis_api::spelling::nearest;
}

mod api_status {
    use portcullis_api::status::{MAX_CONDITIONS, verdict};
}

mod api_tls_route {
    use portcullis_api::tls_route::MAX_SERVER_NAMES;
}

mod cluster {
    use portcullis_cluster::{
        Access, Batch, Candidate, Client, ConnectError, Demand, Election, FIELD_MANAGER, Feed, FleetNews,
        FleetWriter, Fleets, Governed, Held, HeldSecret, InCluster, KeptSecret, Packed, Problem, Seen,
        ServiceWriter, StatusWriter, Subject, WriteCounts, connect, zone_of,
    };
}

mod cluster_addresses {
    use portcullis_cluster::addresses::{Allotment, Pool, follow_published, node_addresses, shown};
}

mod files {
    use portcullis_files::{Loaded, Sources, Update, Watcher, io_words, load, read, watch};
}

mod fleet_authority {
    use portcullis_fleet::authority::{Authority, AuthorityError, Issued};
}

mod fleet_bootstrap {
    use portcullis_fleet::bootstrap::{
        AUTHORITY, Bootstrap, CERTIFICATE, Certified, Discovery, MetricSink, Metrics, runtime,
    };
}

mod fleet_cluster {
    use portcullis_fleet::cluster::{
        ADMIN_SOCKET, BOOTSTRAP_FOLDER, CERTIFICATES, CLASS_NAME, Ending, Envoy, FLEET, Fleet, GATEWAY_NAME,
        MANAGED_BY, Manifest, Native, Port, Problem, Program, Resource, STATE_FOLDER, Supply, Transport,
        digest, hashed, label_value, levels, native_level, objects, service_names,
    };
}

mod fleet_host {
    use portcullis_fleet::host::{
        Admin, Envoy, HostError, MAX_CONNECTIONS, OLDEST, Options, Paths, Patience, State, Version,
        exec_tied, version,
    };
}

mod fleet_identity {
    use portcullis_fleet::identity::{CONTROLLER, is_controller, name, speaks_for, uri};
}

mod http1 {
    use portcullis_http1::{
        Authority, BodyDecoder, BodyError, CHUNK_END, ChunkDecoder, ChunkHead, ChunkLimits, ConnectionField,
        ConnectionOptions, Exchange, Fields, Framing, HeadError, HeadLimits, Known, KnownSet, LAST_CHUNK,
        Method, Piece, PseudoFields, RequestHead, RequestParser, ResponseHead, ResponseParser, Scheme,
        TargetForm, Version, check_multiplexed_field, is_forbidden_trailer, reason_phrase, write_chunk,
        write_continue, write_last_chunk, write_request, write_response,
    };
}

mod model {
    use portcullis_model::{
        AccessLog, Action, Age, Alpn, AuthProtocol, BindAddress, CaBundle, CaError, CaSet, CallMatch,
        Certificate, CertificateError, CipherSuite, ClientMode, ClientValidation, Cluster, ClusterKey, Cors,
        Curve, Difference, Endpoint, EndpointAddress, EndpointState, Endpoints, EndpointsKey, Exposition,
        ExternalAuth, Failure, FailureReason, Field, Filter, FilterMove, FilterPlace, FormatError,
        FormatString, Forward, HeaderMatch, HeaderModifier, HeaderName, HeaderValue, Hints, HostPattern,
        HostRank, Hostname, Items, L4Route, L4Routes, Listed, Listener, ListenerChange, ListenerFilters,
        ListenerId, ListenerProtocol, Locality, LogFormat, LogService, LogServiceKind, LogSubject, Match,
        MetricSink, Mirror, MirrorShare, Model, Named, Operator, Origin, OriginPattern, Origins, Part,
        PathError, PathMatch, PathRewrite, Pattern, PatternError, Port, Ports, QualifiedName, QueryMatch,
        Redirect, RedirectPortTooHigh, RedirectTarget, ReplacementPath, RequestIdUse, Retry, RewriteUrl,
        Route, RouteOrder, Rule, RuleId, Sampler, Selection, Share, SharedList, SharedMap, SignatureScheme,
        SpanNames, StartTime, Statistics, SubjectName, Tag, Target, Timeouts, TlsOptions, TlsServer,
        TlsVersion, Tracer, Tracing, Transport, Trust, Tuning, UpstreamName, UpstreamProtocol, UpstreamScope,
        UpstreamTls, ValueMatch, WeightedBackend, canonical_path,
    };
}

mod proxy {
    use portcullis_proxy::{
        AccessLogFormat, AccessLogOptions, Begun, Bequest, BindFailure, Bytes, ClientHello,
        ClientHelloReader, Clock, CompiledRedirect, Drain, EndpointsReport, Estate, FlowTable, FlowsFull,
        Http3Part, Identity, Inherited, LimitError, LimitInfo, LimitValue, Limits, NoClientHello, NoEstate,
        Proxy, ProxyHandle, ProxyOptions, Reason, Report, ReportedBackend, ReportedEndpoint, StartError,
        default_workers, grpc_answer, http3_head, http3_parts, http3_trailers, rewritten,
    };
}

mod resolve {
    use portcullis_resolve::{
        BootstrapJudge, CAUSES, Capabilities, Cause, Changed, ENVOY_CONTROLLER, Engine, FieldEffect,
        Governance, MetricCollector, NATIVE_CONTROLLER, Placement, Protocol, Resolved, Resolver, Source,
        Status, process_metric_collectors, process_settings, resolve,
    };
}

mod routing {
    use portcullis_routing::{
        Authority, AuthorityError, ByListener, Criterion, Entry, HeaderSource, L4Entry, L4Table,
        ListenerTable, Matched, Misdirected, Mismatch, Ordered, PathError, PortTable, Preflight, Request,
        Scheme, Shadowed, Traced, Tried, Verdict, canonical_path, decoded, in_order, is_grpc, shadowed,
    };
}

mod store {
    use portcullis_store::{
        AncestorEntry, BindFailure, BindOutcome, BindPoint, Bucket, By, Change, ChangeSet, Kind, Object,
        ObjectKey, PARAMETERS_NAMESPACE, PublishedAddress, Refusal, Report, ReportKey, SERVICE_NAME, Store,
        Transport, each_target,
    };
}

mod xds {
    use portcullis_xds::{
        Audience, Authoriser, BootstrapChange, BootstrapError, Client, DroppedRule, Event, Generation, Held,
        JsonError, Node, PatchOperation, Peer, REDACTED, RefusalReason, Resource, ResourceMap, ResourceType,
        ServeError, Server, Settings, Snapshot, Taker, Translator, Unreadable, Update, Versions, address_of,
        changed_bootstrap, check_json, name_of, static_cluster,
    };

    #[test]
    fn a_snapshot_takes_a_resource_map_that_is_a_btree_map() {
        let kind = ResourceType::Cluster;
        let resource = std::sync::Arc::new(Resource::encoded(kind, "a".into(), vec![1], Vec::new()));
        let resources: ResourceMap = std::collections::BTreeMap::from([("a".into(), resource.clone())]);
        let mut snapshot = Snapshot::default();
        snapshot.put(kind, resources.into());
        assert_eq!(snapshot.of(kind).collect::<Vec<_>>(), [&resource]);
    }
}

mod xds_native {
    use portcullis_xds::native::{Assembly, NativeTranslator, Received, Refused, refusal};
}

/// What has moved to another crate or been deprecated since commit fba4d0eb.
mod second_release {
    use portcullis_ads::Downgrade;
    use portcullis_controller::{
        FatalError, ProcessReader, Snapshot, Startup, bootstrap, conditions, connect, metric_sinks,
        object_key, reachable, runtime,
    };
    use portcullis_proxy::{
        EndpointsReport, ReportedBackend, ReportedEndpoint, TapFilter, TapFilterError, TrafficReader,
    };
}
