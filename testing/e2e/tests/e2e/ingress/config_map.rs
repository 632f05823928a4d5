//! The keys of the ConfigMap that no annotation has, and the class's own annotations.

use portcullis_e2e::manifests::{
    config_map, http_gateway, ingress, ingress_class, service, with_envoy_proxy,
};
use portcullis_e2e::{Collector, Engine, Engines, echo};
use portcullis_testkit::geo_ip;
use serde_json::json;

use super::{ANN, CONFIGURE_GATEWAY, SNIPPETS, backends, get, start};

#[test]
fn keys_block_clients_add_headers_and_compress() {
    let config = [
        ("block-user-agents", "A.Bot, ~*gpt, ~^curl"),
        ("block-referers", "~spam"),
        ("add-headers", "default/response"),
        ("proxy-set-headers", "default/request"),
        ("use-gzip", "true"),
        ("enable-brotli", "true"),
    ];
    let objects = [
        config_map("response", &[("X-Frame-Options", "DENY")])
            + &config_map("request", &[("X-Method", "$request_method")]),
        service(
            "page",
            echo::spawn(|_| echo::response(200, "content-type: text/html\r\n", &"text ".repeat(100))),
        ),
        ingress("a", &[], &["Prefix a.test/ app", "Prefix a.test/page page"]),
    ];
    let Some(engines) = start(&config, &objects) else { return };
    let agents = [
        ("a.bot", 403),
        ("axbot", 200),
        ("A.Bot/2", 200),
        ("My GPT 4", 403),
        ("curl/8", 403),
        ("Curl/8", 200),
    ];
    engines.check(
        &agents.map(|(agent, status)| get(agent, "a.test/").header("user-agent", agent).status(status)),
    );
    engines.check(&["gzip", "br"].map(|coding| {
        get(coding, "a.test/page")
            .header("accept-encoding", coding)
            .response_header("content-encoding", coding)
    }));
    engines.check(&[
        get("a referrer", "a.test/").header("referer", "https://spam.test/").status(403),
        get("headers", "a.test/")
            .response_header("x-frame-options", "DENY")
            .backend_header("x-method", "GET"),
    ]);
}

#[test]
fn keys_for_listeners_and_external_names_need_the_consent_of_the_class() {
    let config = [
        ("use-forwarded-headers", "true"),
        ("proxy-real-ip-cidr", "127.0.0.0/8"),
        ("keep-alive-requests", "1"),
        (
            "log-format-upstream",
            r#"{"status": $status, "who": "$remote_addr $args $remote_user $namespace/$ingress_name"}"#,
        ),
    ];
    let port = echo::spawn(|_| echo::response(200, "", "outside"));
    let yaml = ingress_class(&config)
        + &ingress("a", &[("allowlist-source-range", "192.0.2.0/24")], &["Prefix a.test/ app"])
        + &ingress("b", &[("enable-access-log", "false")], &["Prefix b.test/ outside"])
        + &ingress("c", &[("allowlist-source-range", "invalid")], &["Prefix c.test/ app"])
        + &format!(
            "---\n{{apiVersion: v1, kind: Service, metadata: {{name: outside}}, \
             spec: {{type: ExternalName, externalName: 127.0.0.1, ports: [{{port: 80, targetPort: {port}}}]}}}}\n"
        );
    let Some(engines) = Engines::start(&yaml) else { return };
    let from =
        |chain| get(chain, "a.test/?q=1").header("x-forwarded-for", chain).header("authorization", ANN);
    engines.check(&[from("192.0.2.7").status(500), get("ExternalName", "b.test/").status(503)]);

    let consent = "portcullis.dev/configure-gateway: 'true', portcullis.dev/external-names: 'true', portcullis.dev/config-map";
    engines.replace_in_manifests("portcullis.dev/config-map", consent);
    engines.eventually(
        &from("192.0.2.7").backend_header("x-real-ip", "192.0.2.7").response_header("connection", "close"),
    );
    engines.eventually(&get("ExternalName", "b.test/").response_body("outside"));
    let with_key = get("a failing rule", "c.test/?key=hunter2").header("x-forwarded-for", "192.0.2.8");
    engines.check(&[from("192.0.2.7, 198.51.100.1").status(403), with_key.status(500)]);
    let output = || std::fs::read_to_string(engines.file(Engine::Native).with_extension("out")).unwrap();
    let line = r#"{"status":200,"who":"192.0.2.7 q=1 ann default/a"}"#;
    portcullis_testkit::wait_for("the access log's line", || output().contains(line).then_some(()));
    portcullis_testkit::wait_for("the last line", || output().contains("192.0.2.8").then_some(()));
    assert!(!output().contains("hunter2"), "{}", output());
    assert!(!output().contains(r#""who":"127.0.0.1"#), "b.test is not logged: {}", output());
}

#[test]
fn keys_and_an_annotation_choose_the_ingresses_that_are_traced() {
    for engine in Engine::ALL {
        let collector = Collector::grpc();
        let port = collector.address.port().to_string();
        let config = [
            ("otlp-collector-host", "127.0.0.1"),
            ("otlp-collector-port", &port),
            ("otel-service-name", "the-edge"),
        ];
        let yaml = backends()
            + &ingress_class(&config).replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
            + &ingress("a", &[], &["Prefix a.test/ app"])
            + &ingress("b", &[("enable-opentelemetry", "true")], &["Prefix b.test/ app"]);
        let Some(engines) =
            Engines::start_each(&[engine], |_| Vec::new(), |_, port| http_gateway(port) + &yaml)
        else {
            return;
        };
        engines.check(&[
            get("off", "a.test/left-out").backend("app"),
            get("on", "b.test/traced").backend("app"),
        ]);
        let exports = collector.until(|export| export.contains("b.test/traced"));
        let has = |text| exports.iter().any(|export| export.contains(text));
        assert_eq!(["the-edge", "a.test/left-out"].map(has), [true, false], "{engine:?}");
    }
}

#[test]
fn an_ingress_cannot_hide_its_requests_from_the_logs_of_an_envoy_proxy() {
    let logs = "telemetry: {accessLog: {settings: [{format: {type: Text, text: \"seen %REQ(:path)%\\n\"}, \
                sinks: [{type: File, file: {path: /dev/stdout}}]}]}}";
    let yaml = backends()
        + &ingress_class(&[])
        + &ingress("a", &[("enable-access-log", "false")], &["Prefix a.test/ app"]);
    let manifests = |_, port| with_envoy_proxy(port, logs) + &yaml;
    let Some(engines) = Engines::start_each(&[Engine::Native], |_| Vec::new(), manifests) else { return };
    engines.check(&[get("logged", "a.test/hidden").backend("app")]);
    let output = || std::fs::read_to_string(engines.file(Engine::Native).with_extension("out")).unwrap();
    portcullis_testkit::wait_for("the access log's line", || output().contains("seen /hidden").then_some(()));
}

#[test]
fn real_ip_header_counts_for_the_whole_gateway_but_not_for_one_path() {
    let config =
        [SNIPPETS, ("enable-real-ip", "true"), ("server-snippet", "real_ip_header CF-Connecting-IP;")];
    let yaml = ingress_class(&config).replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
        + &ingress("a", &[("allowlist-source-range", "192.0.2.0/24")], &["Prefix a.test/ app"])
        + &ingress("b", &[("configuration-snippet", "real_ip_header X-Client;")], &["Prefix b.test/ app"]);
    let Some(engines) = Engines::start(&yaml) else { return };
    engines.check(&[
        get("its header", "a.test/")
            .header("cf-connecting-ip", "192.0.2.7")
            .backend_header("x-real-ip", "192.0.2.7"),
        get("another header", "a.test/").header("x-forwarded-for", "192.0.2.7").status(403),
        get("a path's own header", "b.test/").status(500),
    ]);
}

#[test]
fn a_custom_header_counts_only_from_the_listed_networks() {
    let config = [
        ("enable-real-ip", "true"),
        ("forwarded-for-header", "CF-Connecting-IP"),
        ("proxy-real-ip-cidr", "127.0.0.0/8"),
    ];
    let yaml = ingress_class(&config).replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
        + &ingress("a", &[("allowlist-source-range", "192.0.2.0/24")], &["Prefix a.test/ app"]);
    let Some(engines) = Engines::start(&yaml) else { return };
    let named = |rule, engine| get(rule, "a.test/").header("cf-connecting-ip", "192.0.2.7").only(engine);
    engines.check(&[
        named("from a listed network", Engine::Native).backend_header("x-real-ip", "192.0.2.7"),
        named("not supported", Engine::Envoy).status(500),
    ]);
    engines.replace_in_manifests("127.0.0.0/8", "10.0.0.0/8");
    engines.eventually(&named("from another network", Engine::Native).status(403));
}

#[test]
fn gzip_directives_override_the_keys_and_choose_media_types() {
    let page = echo::spawn(|request| {
        let media_type = request.header("x-type").unwrap();
        echo::response(200, &format!("content-type: {media_type}\r\n"), &"text ".repeat(100))
    });
    let objects = [
        service("page", page),
        ingress("a", &[], &["Prefix a.test/ page"]),
        ingress("b", &[("server-snippet", "gzip on; gzip_types font/opentype;")], &["Prefix b.test/b page"]),
        ingress("c", &[], &["Prefix b.test/c page"]),
        ingress("d", &[("configuration-snippet", "gzip off;")], &["Prefix b.test/d page"]),
        ingress("e", &[("configuration-snippet", "gzip on;")], &["Prefix a.test/e page"]),
    ];
    let Some(engines) = start(&[SNIPPETS, ("gzip-types", "image/x-icon")], &objects) else { return };
    let cases = [
        ("a.test/", "text/html", false),
        ("a.test/e", "image/x-icon", true),
        ("b.test/c", "font/opentype", true),
        ("b.test/c", "text/html", true),
        ("b.test/c", "text/css", false),
        ("b.test/d", "text/html", false),
    ];
    engines.check(&cases.map(|(url, media_type, is_compressed)| {
        let case = get(media_type, url).header("x-type", media_type).header("accept-encoding", "gzip");
        match is_compressed {
            true => case.response_header("content-encoding", "gzip"),
            false => case.no_response_header("content-encoding"),
        }
    }));
}

#[test]
fn geo_ip_variables_come_from_the_databases_of_the_envoy_proxy() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("city.mmdb");
    let lund = json!({"country": {"iso_code": "SE"}, "subdivisions": [{"iso_code": "M"}], "location": {"metro_code": 7}});
    std::fs::write(
        &file,
        geo_ip::database(&[("192.0.2.1", lund), ("192.0.2.2", json!({"country": {"iso_code": "DE"}}))]),
    )
    .unwrap();
    let source = format!(
        "geoIP: {{provider: {{type: MaxMind, maxMind: {{cityDbSource: {{local: {{path: {}}}}}}}}}}}",
        file.display()
    );
    let config = [SNIPPETS, ("use-geoip2", "true"), ("enable-real-ip", "true")];
    let header = "proxy_set_header X-Place '$geoip2_city_country_code/$geoip2_region_code/$geoip2_dma_code';";
    let yaml = backends()
        + &ingress_class(&config).replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
        + &ingress("a", &[("configuration-snippet", header)], &["Prefix a.test/ app"])
        + &ingress(
            "b",
            &[("server-snippet", "if ($geoip2_country_code = DE) { return 451; }")],
            &["Prefix b.test/b app"],
        )
        + &ingress("c", &[], &["Prefix b.test/c app"])
        + &ingress(
            "d",
            &[("configuration-snippet", "if ($geoip2_asn = 64500) { return 403; }")],
            &["Prefix d.test/ app"],
        );
    let manifests = |_, port| with_envoy_proxy(port, &source) + &yaml;
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    let from = |rule, url, client| get(rule, url).header("x-forwarded-for", client).only(Engine::Native);
    engines.check(&[
        from("fields", "a.test/", "192.0.2.1").backend_header("x-place", "SE/M/7"),
        from("no record", "a.test/", "192.0.2.3").backend_header("x-place", "//"),
        from("another Ingress of the host", "b.test/c", "192.0.2.2").status(451),
        from("another country", "b.test/c", "192.0.2.1").backend("app"),
        from("an unreadable address", "b.test/c", "unknown").status(403),
        from("no database for it", "d.test/", "192.0.2.1").status(500),
        get("not supported", "b.test/c").only(Engine::Envoy).status(500),
    ]);
}

#[test]
fn the_original_uri_is_sent_and_the_trace_is_logged() {
    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
    let collector = Collector::grpc();
    let port = collector.address.port().to_string();
    let config = [
        ("enable-opentelemetry", "true"),
        ("otlp-collector-host", "127.0.0.1"),
        ("otlp-collector-port", &port),
        ("log-format-upstream", "$opentelemetry_trace_id/$opentelemetry_span_id;"),
        ("proxy-add-original-uri-header", "true"),
    ];
    let yaml = ingress_class(&config).replace("portcullis.dev/config-map", CONFIGURE_GATEWAY)
        + &ingress("a", &[("rewrite-target", "/new")], &["Prefix a.test/old app"]);
    let Some(engines) = Engines::start(&yaml) else { return };
    engines.check(&[get("before the rewrite", "a.test/old?q")
        .header("traceparent", &format!("00-{TRACE}-b7ad6b7169203331-01"))
        .header("x-original-uri", "/forged")
        .backend_target("/new?q")
        .backend_header("x-original-uri", "/old?q")]);
    for engine in Engine::ALL {
        let span: String = portcullis_testkit::wait_for("the log's line", || {
            let output = std::fs::read_to_string(engines.file(engine).with_extension("out")).unwrap()
                + &engines.log(engine);
            Some(output.split_once(&format!("{TRACE}/"))?.1.split_once(';')?.0.to_owned())
        });
        assert_eq!(span.replace(|c: char| c.is_ascii_hexdigit(), "0"), "0".repeat(16), "{engine:?}");
    }
}
